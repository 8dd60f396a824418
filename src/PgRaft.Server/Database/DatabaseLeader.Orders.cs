// What an operator orders about the database, and what there is to be seen of it: on the leader.
// Threading: any number of requests at once; each order is one or more proposals, made in the state
// that it was checked in. Failure: PgraftException that says what was not done, and why.
using System.Globalization;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

/// <summary>A member's database for people.</summary>
internal sealed record DatabaseRow(
    int NodeId, string Role, int? Timeline, long? LagBytes, double? LagSeconds, string? Sync,
    string? Address, string? Note);

internal sealed partial class DatabaseLeader
{
    private const int LookMs = 10;
    private const int FindLimitMs = 1500;
    private const int StalledMs = 1000;
    private const string NoWal =
        "it receives no WAL from the primary; see its log for the reason: usually the role in "
        + "pgraft.replication_conninfo lacks REPLICATION, or the primary's pg_hba.conf lacks an "
        + "entry";

    private const string Restored =
        "it was restored from a backup, and may lack acknowledged commits until it has caught up";

    // Under _gate.
    private long _lossAcceptedIn;
    private long _lossAcceptedMs;

    /// <summary>The state, if there is one.</summary>
    public FailoverState RequireManaged() => _state.Failover ?? throw new PgraftException(
        StatusCode.WrongState,
        "replication is not managed",
        _node.Status.Role == NodeRole.Leader && _whyNotFounded is { } reason
            ? $"Management has not begun: {reason}."
            : null,
        "Switch on \"pgraft.manage_replication\" for every member, and reload their "
            + "configuration.");

    /// <summary>Makes another server the primary, without losing a commit.</summary>
    /// <param name="targetId">A standby; 0 = the best one.</param>
    /// <param name="token">Ends the waiting, not the handover.</param>
    public async Task SwitchOverAsync(int targetId, CancellationToken token)
    {
        var state = RequireManaged();
        if (state.Phase != EpochPhase.Running || state.Successor != 0)
        {
            throw new PgraftException(
                StatusCode.WrongState, "a change of the primary is already in progress");
        }

        int successor = await OnceHeardAsync(() => SuccessorOf(state, targetId), token)
            .ConfigureAwait(false);
        if (successor == state.Primary)
        {
            return;
        }

        if (!await ProposeAsync(state, state with { Successor = successor }).ConfigureAwait(false))
        {
            throw new PgraftException(
                StatusCode.NotDone, "another change replaced this one", null,
                "Look at pgraft.cluster, and try again.");
        }

        await WaitForPrimaryAsync(state, successor, token).ConfigureAwait(false);

        // The successor may have failed after the epoch had ended.
        int primary = _state.Failover!.Primary;
        if (primary == state.Primary || (targetId != 0 && primary != targetId))
        {
            throw new PgraftException(
                StatusCode.WrongState,
                string.Create(CultureInfo.InvariantCulture, $"node {successor} did not take over"),
                $"Node {primary} is the primary now.", "Look at pgraft.cluster, and try again.");
        }
    }

    /// <summary>Refuses to remove a primary that a standby could replace in order.</summary>
    public void CheckIsRemovable(int nodeId)
    {
        lock (_gate)
        {
            if (_state.Failover is { Phase: EpochPhase.Running } state && state.Primary == nodeId
                && HeardLately(state, nodeId) is { Role: ServerRole.Primary, IsOff: false }
                && LeaderDecision.Successors(state, ObservationsOf(state)).Any())
            {
                throw new PgraftException(
                    StatusCode.WrongState,
                    string.Create(CultureInfo.InvariantCulture, $"node {nodeId} is the primary"),
                    "Without it, clients would wait until another server has replaced it.",
                    "Run pgraft_switchover() first.");
            }
        }
    }

    /// <summary>Replaces the primary now.</summary>
    /// <param name="acceptsLoss">Also if acknowledged commits may be lost by it.</param>
    /// <param name="token">Ends the waiting, not the failover.</param>
    public async Task FailOverAsync(bool acceptsLoss, CancellationToken token)
    {
        var state = RequireManaged();
        int successor = await OnceHeardAsync(() => ReplacementOf(state, acceptsLoss), token)
            .ConfigureAwait(false);
        if (state.Phase != EpochPhase.Vacant)
        {
            // The primary may be alive, and have more WAL than any other.
            await ProposeAsync(
                state, state.Ended(state.Epoch) with { Successor = successor })
                .ConfigureAwait(false);
        }

        lock (_gate)
        {
            _lossAcceptedIn = acceptsLoss ? _state.Failover!.Epoch : 0;
            _lossAcceptedMs = NowMs;
        }

        await WaitForPrimaryAsync(state, 0, token).ConfigureAwait(false);
    }

    /// <summary>Keeps a silent primary for a while.</summary>
    /// <returns>Until when, Unix time in milliseconds.</returns>
    public async Task<long> PauseAsync(long milliseconds)
    {
        var state = RequireManaged();
        long until = milliseconds <= 0
            ? 0
            : DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() + milliseconds;
        return await ProposeAsync(state, state with { PausedUntilMs = until }).ConfigureAwait(false)
            ? until
            : throw Overtaken();
    }

    /// <summary>Changes what commits wait for, and when a silent primary is replaced.</summary>
    public async Task ConfigureAsync(
        SyncMode? mode, int? needed, int? failoverAfterMs, long? maxLagBytes)
    {
        var state = RequireManaged();
        var next = state with
        {
            Mode = mode ?? state.Mode,
            NeededStandbys = needed ?? state.NeededStandbys,
            FailoverAfterMs = failoverAfterMs ?? state.FailoverAfterMs,
            MaxLagBytes = maxLagBytes ?? state.MaxLagBytes,
        };
        try
        {
            await ShortenPermitsAsync(state, next).ConfigureAwait(false);
            if (!await ProposeAsync(state, next).ConfigureAwait(false))
            {
                throw Overtaken();
            }
        }
        finally
        {
            _longestPermitMs = LongestPermitMs;
        }
    }

    // Whoever leads next goes by the new setting alone.
    private async Task ShortenPermitsAsync(FailoverState state, FailoverState next)
    {
        if (PermitMs(next) < PermitMs(state))
        {
            _longestPermitMs = PermitMs(next);

            // Until the last longer one has ended.
            await Task.Delay(PermitMs(state), _stopping.Token).ConfigureAwait(false);
        }
    }

    /// <summary>All members' databases, as they have been heard lately.</summary>
    public IReadOnlyList<DatabaseRow> GetRows()
    {
        var state = RequireManaged();
        lock (_gate)
        {
            return [.. _node.GetMembers().Select(m => RowOf(state, m.Address))];
        }
    }

    private static PgraftException Overtaken() => new(
        StatusCode.NotDone, "another change replaced this one", "Nothing was changed.",
        "Try again.");

    // A leader that has just been elected may not have heard of it yet.
    private static async Task<int> OnceHeardAsync(Func<int> find, CancellationToken token)
    {
        long giveUpMs = NowMs + FindLimitMs;
        while (true)
        {
            try
            {
                return find();
            }
            catch (PgraftException) when (NowMs < giveUpMs)
            {
                await Task.Delay(LookMs, token).ConfigureAwait(false); // between two looks
            }
        }
    }

    private int SuccessorOf(FailoverState state, int targetId)
    {
        lock (_gate)
        {
            var able = LeaderDecision.Successors(state, ObservationsOf(state));
            if (targetId == state.Primary)
            {
                return targetId;
            }

            return able.FirstOrDefault(m => targetId == 0 || m.NodeId == targetId)?.NodeId
                ?? throw new PgraftException(
                    StatusCode.WrongState,
                    targetId == 0
                        ? "no standby can take over now"
                        : string.Create(
                            CultureInfo.InvariantCulture, $"node {targetId} cannot take over now"),
                    "It must follow the primary, have all of its WAL, and have a "
                        + "\"pgraft.failover_priority\" above 0.",
                    "pgraft.cluster shows what each member does.");
        }
    }

    private int ReplacementOf(FailoverState state, bool acceptsLoss)
    {
        CheckCover(state, acceptsLoss);
        lock (_gate)
        {
            return ObservationsOf(state)
                .Where(m => m.NodeId != state.Primary && m.Priority > 0)
                .OrderByDescending(m => m.FlushedLsn).Select(m => m.NodeId).FirstOrDefault();
        }
    }

    private void CheckCover(FailoverState state, bool acceptsLoss)
    {
        lock (_gate)
        {
            int[] heard = [.. _heard.Keys
                .Where(id => id != state.Primary && HeardLately(state, id) is not null)];
            if (heard.Length == 0)
            {
                throw new PgraftException(
                    StatusCode.WrongState, "no other server is available to become the primary");
            }

            int[] covering = [.. heard.Where(id => !_heard[id].Report.IsRestored)];
            if (!acceptsLoss && !state.IsCoveredBy(covering))
            {
                var missing = state.Quorums.SelectMany(q => q.Standbys).Append(state.Primary)
                    .Distinct().Except(heard).Order();
                throw new PgraftException(
                    StatusCode.WrongState,
                    "acknowledged commits may exist only on servers that are unavailable",
                    $"No report from: node {string.Join(", ", missing)}.",
                    "Start one of them. If they are permanently lost, pgraft_failover(true) "
                        + "continues without the last commits.");
            }

            if (!acceptsLoss && !heard.Any(
                id => LeaderDecision.IsNearEnough(state, ObservationOf(state, id))))
            {
                throw new PgraftException(
                    StatusCode.WrongState,
                    "the standbys lack more of the primary's WAL than max_lag allows",
                    null,
                    "Start the server that was the primary. If it is permanently lost, "
                        + "pgraft_failover(true) continues without the last commits.");
            }
        }
    }

    private async Task WaitForPrimaryAsync(
        FailoverState before, int wantedId, CancellationToken token)
    {
        while (true)
        {
            var state = _state.Failover!;
            if (state.Phase == EpochPhase.Running
                && (state.Epoch > before.Epoch || before.Phase == EpochPhase.Vacant))
            {
                return;
            }

            if (wantedId != 0 && state is { Phase: EpochPhase.Running, Successor: 0 }
                && state.Revision > before.Revision + 1)
            {
                throw new PgraftException(
                    StatusCode.NotDone,
                    string.Create(
                        CultureInfo.InvariantCulture, $"node {wantedId} did not take over in time"),
                    $"Node {state.Primary} is still the primary.");
            }

            await Task.Delay(LookMs, token).ConfigureAwait(false); // between two looks
        }
    }

    private DatabaseRow RowOf(FailoverState state, MemberAddress member)
    {
        if (HeardLately(state, member.NodeId) is not { } report)
        {
            return new DatabaseRow(
                member.NodeId, "unknown", null, null, null, null, null,
                "it has not reported recently");
        }

        ulong end = _heard.TryGetValue(state.Primary, out var primary) ? primary.Report.EndLsn : 0;
        bool isStandby = report.Role == ServerRole.Standby;
        bool isPrimary = report.Role == ServerRole.Primary && member.NodeId == state.Primary
            && state.Phase == EpochPhase.Running;
        return new DatabaseRow(
            member.NodeId,
            isPrimary ? "primary"
                : report.Role == ServerRole.Primary ? "fenced"
                : report.Role.ToString().ToLowerInvariant(),
            report.Timeline.Number == 0 ? null : report.Timeline.Number,
            isStandby && end != 0 ? Math.Max(0, (long)(end - report.ReplayedLsn)) : null,
            isStandby ? report.LagMs / 1000.0 : null,
            isStandby ? SyncOf(state, member.NodeId) : null,
            $"{report.Host}:{report.Port.ToString(CultureInfo.InvariantCulture)}",
            report.Note ?? (state.Successor == member.NodeId ? "takes over"
                : report.IsRestored && member.NodeId == state.Primary ? Restored
                : isStandby && IsWithoutWal(state, member.NodeId) ? NoWal
                : report.IsRestored ? Restored
                : report.IsIncomplete ? "it cannot take over before its copy has more WAL"
                : report.StalledMs > StalledMs ? "its disk is stalled"
                : report.Problem));
    }

    // The primary is there, and has not sent it anything for a while.
    private bool IsWithoutWal(FailoverState state, int nodeId) =>
        state.Phase == EpochPhase.Running && _heard.TryGetValue(state.Primary, out var primary)
        && primary.Report.Standbys?.Any(s => s.NodeId == nodeId) != true
        && primary.HeardMs - FollowedMs(nodeId) > state.FailoverAfterMs;

    private static string SyncOf(FailoverState state, int nodeId) =>
        state.Quorums[^1].Needed > 0 && state.Quorums[^1].Standbys.Contains(nodeId)
            ? "sync"
            : "async";
}

// The last report of each member in one term, and what follows from them for a decision.
// Threading: its owner's lock. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>A report, and when it came.</summary>
internal readonly record struct HeardReport(DatabaseReport Report, long HeardMs);

internal sealed class MemberReports(PrimaryContact contact, long termSinceMs)
{
    private readonly Dictionary<int, HeardReport> _heard = [];

    // When each standby last kept up: it had the WAL of the primary's previous report, or more WAL
    // than before.
    private readonly Dictionary<int, long> _followedMs = [];

    // The tokens of the servers that were allowed to restart to rejoin. A restart changes the
    // token.
    private readonly Dictionary<int, ulong> _leaving = [];

    // The disk that each member has last named as the reason for its silence, and when.
    private readonly Dictionary<int, (string Disk, long AtMs)> _blocked = [];

    /// <summary>When the epoch came into its present phase.</summary>
    public long PhaseSinceMs { get; set; }

    /// <summary>Node id of a primary that was found to be down, until it reports; 0 = none.
    /// </summary>
    public int DownId { get; set; }

    /// <summary>When a member last reported another unanswered check of the primary.</summary>
    public long UnansweredMs { get; private set; } = long.MinValue / 2;

    public IEnumerable<HeardReport> All => _heard.Values;

    public MemberToken[] Tokens { get; private set; } = [];

    public HeardReport? this[int nodeId] =>
        _heard.TryGetValue(nodeId, out var heard) ? heard : null;

    /// <summary>Whether a report is of a server that takes part.</summary>
    public static bool IsOurs(FailoverState state, DatabaseReport report) =>
        report.SystemId == state.SystemId && report.Note is null;

    /// <summary>Whether a permit that began now would last until the disk has stalled for
    /// failover_after.</summary>
    public static bool IsStalling(FailoverState state, DatabaseReport report) =>
        report.StalledMs + Permits.LengthMs(state) > state.FailoverAfterMs;

    /// <summary>The state of a member's settings; it is stale if the member has not
    /// reported.</summary>
    public SettingsState SettingsOf(int nodeId) =>
        this[nodeId]?.Report.Settings ?? new(0, SettingsMarks.Stale);

    /// <summary>Keeps a report, unless a later one has overtaken it.</summary>
    public void Add(DatabaseReport report, FailoverState? state, long nowMs)
    {
        var last = this[report.NodeId]?.Report;
        if (last?.Revision > report.Revision)
        {
            return;
        }

        _heard[report.NodeId] = new HeardReport(report, nowMs);
        DownId = DownId == report.NodeId ? 0 : DownId;
        if (last?.Token != report.Token)
        {
            Tokens = [.. _heard.Where(h => !h.Value.Report.IsWitness)
                .Select(h => new MemberToken(h.Key, h.Value.Report.Token))];
        }

        if (state is not null
            && CheckOf(report, state.Primary) is { Reach: Reach.None, Times: var times }
            && (times > CheckOf(last, state.Primary)?.Times || times == UpstreamCheck.MostTimes))
        {
            UnansweredMs = nowMs;
        }

        if (report is { Role: ServerRole.Primary, IsRestarted: false }
            && report.NodeId == state?.Primary && IsOurs(state, report))
        {
            contact.OnWalEnd(state, report.EndLsn);
            NoteProgress(state, last?.Epoch == report.Epoch ? last : null, report, nowMs);
        }
    }

    /// <summary>What a member has said, unless it has been silent for too long.</summary>
    public DatabaseReport? Recent(FailoverState state, int nodeId, long nowMs) =>
        this[nodeId] is { } heard && nowMs - heard.HeardMs < state.FailoverAfterMs
            ? heard.Report
            : null;

    public void NoteBlocked(int nodeId, string disk, long nowMs) =>
        _blocked[nodeId] = (disk, nowMs);

    /// <summary>Why a member is silent, in words; null = it has not said so.</summary>
    public string? WhyBlocked(FailoverState state, int nodeId, long nowMs) =>
        _blocked.TryGetValue(nodeId, out var last) && nowMs - last.AtMs < state.FailoverAfterMs
        && !(this[nodeId]?.HeardMs > last.AtMs)
            ? DiskJudge.Hangs(last.Disk)
            : null;

    public void NoteLeaving(int nodeId) => _leaving[nodeId] = this[nodeId]?.Report.Token ?? 0;

    /// <summary>Whether a member was allowed to restart to rejoin, and has not been heard since
    /// that restart. A server whose role is outdated reports its token inverted.</summary>
    public bool IsLeaving(int nodeId) =>
        _leaving.TryGetValue(nodeId, out ulong token) && this[nodeId]?.Report.Token is { } last
        && (last == token || last == ~token);

    /// <summary>When a member last kept up with the primary. This is never before the start of the
    /// phase or the term, because it could not be observed earlier.</summary>
    public long FollowedMs(int nodeId) =>
        Math.Max(Math.Max(PhaseSinceMs, termSinceMs), _followedMs.GetValueOrDefault(nodeId));

    /// <summary>Whether the primary has lately said that a standby is connected and keeps up.
    /// </summary>
    public bool GetsWal(FailoverState state, int nodeId, long nowMs) =>
        Following(state, Recent(state, state.Primary, nowMs), nodeId) is not null
        && this[state.Primary]?.HeardMs - _followedMs.GetValueOrDefault(nodeId, long.MinValue / 2)
            < state.FailoverAfterMs;

    /// <summary>Why no member that has tried could follow a server; null = one could, or none has
    /// tried.</summary>
    public string? WhyUnreachable(FailoverState state, int nodeId, long nowMs)
    {
        string? reason = null;
        foreach (int id in _heard.Keys)
        {
            var check = CheckOf(state, id, nodeId, nowMs);
            if (check?.Reach < Reach.Refused)
            {
                return null;
            }

            reason ??= check?.HasFailed == true ? check.Finding : null;
        }

        return reason;
    }

    /// <summary>What applications would miss on a server; null = nothing. A leader that has never
    /// heard the primary compares with all others.</summary>
    public Shortcoming? ShortcomingOf(FailoverState state, DatabaseReport report) =>
        this[state.Primary] is { } primary
            ? Shortcomings.Of(report, primary.Report)
            : All.Select(other => Shortcomings.Of(report, other.Report))
                .FirstOrDefault(found => found is { IsCertain: true });

    /// <summary>What a member that is up has found out about another's server.</summary>
    public UpstreamCheck? CheckOf(FailoverState state, int byId, int ofId, long nowMs) =>
        CheckOf(Recent(state, byId, nowMs), ofId);

    /// <summary>How many of the primary's slots a server lacks. The servers' counts are compared
    /// only if it cannot tell itself, because they differ for a moment whenever a slot is
    /// created.</summary>
    public int MissingSlotsOf(FailoverState state, DatabaseReport report)
    {
        if (report.Role != ServerRole.Standby || !report.Slots.IsUntold)
        {
            return report.Slots.Missing;
        }

        int all = this[state.Primary]?.Report is { Role: ServerRole.Primary } primary
            ? primary.Slots.Kept
            : All.Max(heard => heard.Report.Slots.Kept);
        return Math.Max(all - report.Slots.Kept, 0);
    }

    /// <summary>A member that has not reported is what the replicated state says.</summary>
    public bool IsWitness(FailoverState state, int nodeId) =>
        this[nodeId]?.Report.IsWitness ?? state.Witnesses.Contains(nodeId);

    /// <summary>Observes the members that have a server, or with areWitnesses those that have
    /// none.</summary>
    public MemberObservation[] Observe(
        FailoverState state, IReadOnlyList<int> members, long nowMs, bool areWitnesses = false)
    {
        int count = 0;
        for (int i = 0; i < members.Count; i++)
        {
            count += IsWitness(state, members[i]) == areWitnesses ? 1 : 0;
        }

        var all = count == 0 ? [] : new MemberObservation[count];
        for (int i = members.Count - 1; count > 0; i--)
        {
            if (IsWitness(state, members[i]) == areWitnesses)
            {
                all[--count] = WithTimeline(state, Observe(state, members[i], nowMs));
            }
        }

        return all;
    }

    private static UpstreamCheck? CheckOf(DatabaseReport? report, int ofId)
    {
        foreach (var check in report?.Checks ?? [])
        {
            if (check.NodeId == ofId)
            {
                return check;
            }
        }

        return null;
    }

    // A primary that may not continue its timeline has to be appointed twice. A loss that was
    // accepted for the first time holds for the second.
    private MemberObservation WithTimeline(FailoverState state, MemberObservation member) =>
        state.Phase != EpochPhase.Vacant || member.Report?.Epoch != state.Epoch
            || this[member.NodeId]?.Report.Timeline is not { Number: > 0 } timeline
            || state.MayContinue(timeline) ? member
        : member.NodeId == state.Primary && AcceptedLoss.HasAppointed(state)
            ? member with { IsRestored = false, LagBytes = 0 }
        : state.HasTakenNumberOf(timeline) ? member with { IsOnTakenNumber = true }
        : member;

    private MemberObservation Observe(FailoverState state, int nodeId, long nowMs)
    {
        bool isSynchronous = state.Quorums[^1].Standbys.Contains(nodeId);
        var primary = this[state.Primary];

        // Standbys are judged as of the primary's last report, so none leaves the quorum while the
        // primary is silent. A standby in the quorum also gets time to connect again, because a
        // primary that stops closes its connections first.
        long asOfMs = primary?.HeardMs ?? termSinceMs;
        bool mayConnect = isSynchronous && asOfMs - FollowedMs(nodeId) < state.FailoverAfterMs;
        if (this[nodeId] is not (var report, var heardMs))
        {
            return new MemberObservation
            {
                NodeId = nodeId,
                HeardMs = termSinceMs,
                IsUnknown = true,
                FollowsEpoch = mayConnect ? state.Epoch : 0,
            };
        }

        bool isOurs = IsOurs(state, report);
        var following = isOurs ? Following(state, primary?.Report, nodeId) : null;

        // A standby that is far behind does not count, because commits would have to wait for it.
        bool follows = following is { IsCaughtUp: true } && GetsWal(state, nodeId, asOfMs);
        bool isLeaving = state.Restart?.IsDue(nodeId, report.Token) ?? false;
        return new MemberObservation
        {
            NodeId = nodeId,
            HeardMs = heardMs,
            IsDown = nodeId == DownId,
            Priority = isOurs && !IsStalling(state, report) ? report.Priority : 0,
            Report = isOurs && report.ReportedEpoch != 0
                ? new ServerReport(report.ReportedEpoch, report.ReportedLsn)
                : null,
            FollowsEpoch = (follows || mayConnect) && !isLeaving ? state.Epoch : 0,
            FlushedLsn = following?.FlushedLsn ?? 0,
            LagBytes = contact.LagOf(state, report.EndLsn),
            HasProblem = report.Problem is not null || report.Archive.IsPaused,
            IsWalPiledUp = report.Archive.IsPiledUp,

            // The last primary has made the newest timeline. If its data lacks that, it was
            // restored.
            IsRestored = report.IsRestored || (nodeId == state.Quorums[^1].Primary
                && report.Timeline.Number > 0
                && report.Timeline.Number < state.History.Newest.Number),
            IsRestarted = report.IsRestarted,
            HasForeignWal = report.HasForeignWal,
            IsDelayed = report.IsDelayed,

            // The checks of a restarted primary are ignored: none is made until it is appointed.
            Unfit = report.Unfit
                ?? (report.IsRestarted ? null : WhyUnreachable(state, nodeId, nowMs)),
            Shortcoming = ShortcomingOf(state, report),
            Checks = report.Checks,
            MissingSlots = MissingSlotsOf(state, report),
            BacklogBytes = report.Role == ServerRole.Standby
                ? Math.Max(0, (long)(report.EndLsn - report.ReplayedLsn))
                : 0,
            IsSlow = report.IsSlow && state.Mode != SyncMode.Async,
            ReceivedLsn = report.ReceivedLsn,
            IsLeftAlone = !isOurs || report.IsOff,
            HasWithdrawn = report.Epoch == state.Epoch && report.ReportedEpoch != state.Epoch,
        };
    }

    // A standby must make progress, because a connection stays open for a minute even if its
    // packets are lost or its sender hangs.
    private void NoteProgress(
        FailoverState state, DatabaseReport? last, DatabaseReport primary, long nowMs)
    {
        foreach (var standby in primary.Epoch == state.Epoch ? primary.Standbys ?? [] : [])
        {
            if (standby.FlushedLsn >= (last ?? primary).EndLsn
                || (last is null && state.Quorums[^1].Standbys.Contains(standby.NodeId))
                || standby.FlushedLsn > Following(state, last, standby.NodeId)?.FlushedLsn)
            {
                _followedMs[standby.NodeId] = nowMs;
            }
        }
    }

    private static FollowingServer? Following(
        FailoverState state, DatabaseReport? primary, int nodeId)
    {
        foreach (var standby in primary?.Epoch == state.Epoch ? primary.Standbys ?? [] : [])
        {
            if (standby.NodeId == nodeId)
            {
                return standby;
            }
        }

        return null;
    }
}

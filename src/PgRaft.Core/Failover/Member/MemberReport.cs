// What a member says of its server, as far as that follows from its input alone.
// Threading: pure. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>Describes a member's server.</summary>
public static class MemberReport
{
    private const string Hangs = "its postmaster hangs, so it takes no connections";

    // A busy disk holds a postmaster up for less. A primary hands over failover_after later.
    private const int HangGraceMs = 1000;

    // More that cannot be replayed is rather damaged than one record.
    private const ulong MostIncompleteBytes = 64 * 1024;

    /// <summary>The report of a member that has no part in what is under way.</summary>
    public static DatabaseReport Of(int nodeId, in MemberInput input)
    {
        var (state, server, record) = (input.State, input.Server, input.Record);
        var history = server.Role == ServerRole.Starting ? null : HistoryOf(nodeId, server, record);

        // A new primary's timeline is registered once this member remembers where it comes from.
        // It would call it something else from then on, and get no permit.
        bool mayBeRegistered = server.Role == ServerRole.Primary
            && (record is null || record.History.Contains(history!.Newest))
            && (state is null || (state.Phase != EpochPhase.Running && record?.RestartedLsn == 0
                && record.IsCompared(state)));
        return new DatabaseReport
        {
            NodeId = nodeId,
            Revision = state?.Revision ?? 0,
            SystemId = server.SystemId,
            Role = server.Role,
            Epoch = record?.Epoch ?? 0,
            ReportedEpoch = record?.ReportedEpoch ?? 0,
            ReportedLsn = record?.ReportedLsn ?? 0,
            ReceivedLsn = history is null ? 0 : ReceivedLsnOf(input, history),
            EndLsn = server.EndLsn,
            ReplayedLsn = server.ReplayedLsn,
            LagMs = server.LagMs,
            Timeline = history?.Newest ?? default,
            History = mayBeRegistered ? [.. history!.Timelines] : null,
            Host = input.Settings.Host,
            Port = input.Settings.Port,
            Standbys = server.Standbys.Count > 0 ? [.. server.Standbys] : null,
            OldestLsn = server.OldestLsn,
            HasCheckpoint = server.HasCheckpoint,
            StalledMs = server.StalledMs,
            IsIncomplete = server.IsIncomplete,
            IsRestored = server.IsRestored,
            IsRestarted = record?.RestartedLsn is > 0,
            IsDelayed = server.IsDelayed,
            Problem = input.PostmasterHangsMs > state?.FailoverAfterMs + HangGraceMs
                ? Hangs
                : server.Problem,
            Unfit = input.PostmasterHangsMs > HangGraceMs ? Hangs : null,
            HostName = input.Settings.HostName,
            Zone = input.Settings.Zone,
            Checks = ChecksOf(input),
            HasLostPrimary = server is { Role: ServerRole.Standby, IsReceiving: false }
                && server.RoleUpstream == state?.Primary
                && IsUnanswered(input.Checks, state.Primary),
            ApiUrl = server.ApiUrl,
            Settings = server.Settings,
            Logins = server.Logins,
            Lacks = server.Lacks,
            Slots = server.Slots,

            // Restored settings may name the primary of an epoch that the member has left.
            Token = server.RoleUpstream != 0 && server.RoleEpoch < record?.Epoch
                ? ~server.Token
                : server.Token,
        };
    }

    /// <summary>All that a witness has to say.</summary>
    public static DatabaseReport OfWitness(int nodeId, FailoverState? state, string? zone) =>
        new() { NodeId = nodeId, Revision = state?.Revision ?? 0, Zone = zone, IsWitness = true };

    // Where a timeline comes from is taken from what the member remembers. One that it does not
    // know matches no other.
    internal static TimelineHistory HistoryOf(int nodeId, ServerState server, MemberRecord? record)
    {
        var timelines = new Timeline[server.Timelines.Count];
        for (int i = 0; i < timelines.Length; i++)
        {
            var timeline = server.Timelines[i];
            long? origin = OriginIn(record?.History, timeline)
                ?? (server.Role == ServerRole.Primary
                    ? null
                    : OriginIn(record?.Following, timeline));
            timelines[i] = timeline with { Origin = origin ?? long.MinValue + nodeId };
        }

        return new TimelineHistory(timelines);
    }

    // Only if the incomplete record follows the report, and is one of the cluster's history:
    // otherwise another server may have commits in its place.
    private static ulong ReceivedLsnOf(in MemberInput input, TimelineHistory history)
    {
        ulong lsn = input.Server.ReceivedLsn;
        return input is { State: { } state, Record: { RestartedLsn: 0 } record }
            && record.ReportedEpoch == state.Epoch && record.ReportedLsn == input.Server.EndLsn
            && lsn > record.ReportedLsn && lsn - record.ReportedLsn <= MostIncompleteBytes
            && state.History.AgreesUpTo(history, lsn) == lsn
            && state.ResumedWithin(record.ComparedEpoch, history, lsn) == 0
            ? lsn
            : 0;
    }

    // During a restart of the servers their limits differ on purpose.
    private static UpstreamCheck[]? ChecksOf(in MemberInput input) =>
        input.State?.Restart is { IsRunning: true } && input.Checks is { } checks
            ? Array.FindAll(checks, c => c.Reach != Reach.HigherLimits)
            : input.Checks;

    private static bool IsUnanswered(UpstreamCheck[]? checks, int nodeId) =>
        checks?.Any(c => c.NodeId == nodeId && c.Reach == Reach.None) ?? false;

    private static long? OriginIn(IReadOnlyList<Timeline>? known, Timeline timeline)
    {
        for (int i = 0; known is not null && i < known.Count; i++)
        {
            if (known[i].Number == timeline.Number && known[i].StartLsn == timeline.StartLsn)
            {
                return known[i].Origin;
            }
        }

        return null;
    }
}

// What a member says of its server, as far as that follows from its input alone.
// Threading: pure. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>Describes a member's server.</summary>
public static class MemberReport
{
    /// <summary>The problem of a server that has hardly any room.</summary>
    public const string DiskIsFull = "its disk is nearly full";

    private const string Hangs = "its postmaster hangs, so it takes no connections";

    // A postmaster counts as hanging after this time; a busy disk holds it up for less. A primary
    // hands over when it has hung for failover_after more.
    private const int HangGraceMs = 1000;

    // If more WAL than this cannot be replayed, it is more likely damaged than one incomplete
    // record.
    private const ulong MostIncompleteBytes = 64 * 1024;

    /// <summary>The basic report, to which MemberState adds what depends on its steps.</summary>
    public static DatabaseReport Of(int nodeId, in MemberInput input, DatabaseAnswer? answer = null)
    {
        var (state, server, record) = (input.State, input.Server, input.Record);
        var history = server.Role == ServerRole.Starting ? null : HistoryOf(nodeId, server, record);

        // A new primary offers its history for registration only once its record has the origin of
        // the new timeline. Otherwise the registered origin would differ from the recorded one, and
        // the primary would get no permit.
        bool mayBeRegistered = server.Role == ServerRole.Primary
            && (record is null || record.History.Contains(history!.Newest))
            && (state is null || (state.Phase != EpochPhase.Running && record?.RestartedLsn == 0
                && record.IsCompared(state) && MayRegister(state, history!.Newest, answer)));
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
            Archive = server.Archive,

            // Restored settings may name the primary of an epoch that the member has left. The
            // inverted token keeps that primary from admitting the server.
            Token = server.RoleUpstream != 0 && server.RoleEpoch < record?.Epoch
                ? ~server.Token
                : server.Token,
        };
    }

    /// <summary>All that a witness has to say.</summary>
    public static DatabaseReport OfWitness(int nodeId, FailoverState? state, string? zone) =>
        new() { NodeId = nodeId, Revision = state?.Revision ?? 0, Zone = zone, IsWitness = true };

    /// <summary>Whether an appointed primary may keep its timeline. A leader of release 1.3 would
    /// not appoint a former primary again after its restart, because it forgets an accepted loss.
    /// </summary>
    internal static bool MayRegister(
        FailoverState state, Timeline timeline, DatabaseAnswer? answer) =>
        state.MayContinue(timeline)
        || (answer?.Status is { Code: null } && !state.HasTakenNumberOf(timeline));

    // A leader of release 1.3, whose status has no code, knows nothing of archives. It shows what a
    // member waits for.
    internal static string? ArchiveNoteFor(DatabaseAnswer answer, ArchiveState archive) =>
        answer.Status is { Code: null } && archive.IsFailing
            ? $"{(archive.IsPaused ? "its writes are paused, because " : "")}its WAL is not "
                + $"archived: {archive.Cause()}"
            : null;

    // Gives each timeline of the server its origin from the member's record. A timeline that the
    // record lacks gets an origin that matches no other.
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

    // The end of an incomplete record counts only if that directly follows the reported position,
    // and is a part of the cluster's history. Otherwise another server may have commits in its
    // place.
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

    // Higher limits are left out during a restart of the servers, when they differ on purpose.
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

// What is to be said of the rules and the layout of a managed database.
// Threading: pure. Failure: none.
using PgRaft.Core.Failover;
using PgRaft.Server.Database;

namespace PgRaft.Server.Requests;

internal static class DatabaseFindings
{
    // More is usually a number that was meant as milliseconds.
    private const int LongFailoverMs = 60_000;

    // An administrator has noticed by then what the database contains.
    private const long ReplayedForMs = 24 * 3_600_000;

    public static IEnumerable<Finding> Of(DatabaseView database, int members) =>
        new[]
        {
            Writes(database), Standbys(database.State, members), FailoverAfter(database.State),
            Maintenance(database), MissingZones(database.State, members), Zones(database),
            Logins(database), Lost(database), Replayed(database.State),
        }.OfType<Finding>().Concat(database.HostFindings.Select(
            f => new Finding(f.Name, null, f.Severity, f.Finding, f.Advice)))
            .Concat(database.Jobs.Where(job => job.IsStalled).Select(Stalled));

    private static Finding Stalled(JobResult job) => new(
        "job", job.Name, "warning",
        job.Problem == ""
            ? $"the background job \"{job.Name}\" does not run, or does not end"
            : $"the background job \"{job.Name}\" keeps failing: {job.Problem}",
        "Correct the cause, and run \"pgraft check\", which starts all jobs. See "
            + "\"PgraftJobStalled\" in troubleshooting.md.");

    private static Finding? Writes(DatabaseView database) =>
        database.Status is { TakesWrites: false } status
            ? new(
                "database", DatabaseStatus.NameOf(status.State), "critical", status.Reason,
                status.Code == ReasonCodes.ArchiveFull
                    ? "Repair the archive, or enlarge the disk. To accept a gap in the archive "
                        + "instead, set \"pgraft.archive_overflow\" to \"gap\"."
                    : "pgraft.cluster shows what each server does.")
            : null;

    private static Finding? Lost(DatabaseView database) =>
        database.Members.FirstOrDefault(
            row => (row.NoteCode ?? OldSentences.CodeOf(row.Note)) == NoteCodes.LostCommits)
            is { } holder
            ? new(
                "lost commits", null, "critical",
                $"node {holder.NodeId} has acknowledged commits that the primary lacks, probably "
                    + "because a standby was put back from a snapshot",
                "Copy what you need from that server, and then run \"pgraft reinit\" on its host. "
                    + "See snapshots.md.")
            : null;

    private static Finding? Replayed(FailoverState state) =>
        state.Events.LastOrDefault(e => e.From != 0) is { } last
        && last.Marks.HasFlag(EventMarks.Replayed)
        && TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds() - last.AtMs < ReplayedForMs
            ? new(
                "snapshot", Words.Time(last.AtMs), "warning",
                $"all servers were down, and node {last.From} started with older data; the "
                    + "database has the later commits of the archive and the other servers again",
                "If you wanted the database as it was in the snapshot, see snapshots.md. This "
                    + "finding ends after a day, or with the next switchover.")
            : null;

    private static Finding? Standbys(FailoverState state, int members) =>
        state.Mode != SyncMode.Async && !state.AreStandbysAutomatic
        && FailoverState.StandbysFor(members, state.Witnesses.Count) is var wanted
        && state.NeededStandbys < wanted
            ? new(
                "standbys", $"{state.NeededStandbys}", "warning",
                $"{members} members tolerate {wanted} failures, but the database does not: after "
                    + $"the loss of the primary and {Words.Count(state.NeededStandbys, "standby")} "
                    + "no server is known to have all commits",
                "Run pgraft_configure_failover(standbys => 0): the number then follows the "
                    + "members.")
            : null;

    private static Finding? FailoverAfter(FailoverState state)
    {
        string value = Words.Duration(state.FailoverAfterMs);
        string usual = Words.Duration(FailoverState.DefaultFailoverAfterMs);
        string advice = $"Run pgraft_configure_failover(failover_after => '{usual}')";
        return state.FailoverAfterMs > LongFailoverMs
            ? new(
                "failover_after", value, "warning",
                $"a primary that fails is replaced only after {value}",
                $"{advice}. A number without a unit means seconds.",
                Code: "failover_after_long")
            : state is { IsFailoverAfterChosen: false, FailoverAfterMs: 3000 }
            ? new(
                "failover_after", value, "notice",
                $"it is the default of release 1.1; new clusters have {usual}",
                $"{advice}, or with '{value}' to keep it.",
                Code: "failover_after_old_default")
            : null;
    }

    private static Finding? Maintenance(DatabaseView database) =>
        database.IsPaused && database.State.PausedUntilMs != FailoverState.PausedIndefinitely
            ? new(
                "maintenance", Words.Time(database.State.PausedUntilMs), "warning",
                "until then a primary that fails is not replaced",
                "Run pgraft_maintenance(NULL) when the work is done.")
            : null;

    private static Finding? Logins(DatabaseView database) =>
        database is { State.Logins.IsShared: true, Server.Logins.Problem: { } problem }
            ? new(
                "login rules", null, "warning", problem,
                "Correct that on this host and reload, or change the rules with \"pgraft hba\".")
            : null;

    private static Finding? MissingZones(FailoverState state, int members) =>
        state.Zones.Count > 0 && state.Zones.Count < members
            ? new(
                "zones", null, "warning",
                $"only {state.Zones.Count} of {members} members have a zone; the others are never "
                    + "known to be outside the primary's",
                "Set \"pgraft.zone\" on every server, and reload.",
                Code: "zone_missing")
            : null;

    // With one zone nobody expects to survive it.
    private static Finding? Zones(DatabaseView database) =>
        database.Status.Survives is { NeededZones: [_, ..] needed } survives
        && needed.Length + survives.SparedZones.Length > 1
            ? new(
                "zones", null, "warning",
                $"the loss of zone {Words.AnyOf(needed)} would stop writes",
                "A majority of the members, and the standbys that commits wait for, must be up "
                    + "outside each zone. pgraft.database shows what is missing now.",
                Code: "zone_needed")
            : null;
}

// The parts of the replicated state that follow from the members, their settings and the time.
// Threading: as LeaderState. Failure: none.
namespace PgRaft.Core.Failover;

internal static class Housekeeping
{
    /// <summary>Returns the corrected state, or null if it is up to date.</summary>
    public static FailoverState? Next(
        FailoverState state, ClusterView cluster, MemberReports reports)
    {
        if (reports[state.Primary]?.Report is { } primary
            && primary.IsOff != (state.PausedUntilMs == FailoverState.PausedIndefinitely))
        {
            return state with
            {
                PausedUntilMs = primary.IsOff ? FailoverState.PausedIndefinitely : 0,
            };
        }

        // Nothing changes during a change of the primary, because each new state restarts the time
        // that the leader waits for reports.
        if (!state.IsSteady)
        {
            return null;
        }

        // Witnesses are updated before zones, because commits cannot wait for a zone that has only
        // a witness.
        int[] witnesses = [.. cluster.Members.Where(id => reports.IsWitness(state, id)).Order()];
        int standbys = FailoverState.StandbysFor(cluster.Members.Count, witnesses.Length);
        return !witnesses.SequenceEqual(state.Witnesses) ? state with { Witnesses = witnesses }
            : state.PausedUntilMs != 0 && state.PausedUntilMs <= cluster.UnixMs
                ? state with { PausedUntilMs = 0 }
            : state.AreStandbysAutomatic && state.NeededStandbys != standbys
                ? state with { NeededStandbys = standbys }
            : ChangedZones(state, cluster.Members, reports) is { } zones
                ? state with { Zones = zones }
            : state.Replicas.Count > 0 && state.Replicas.Any(cluster.Members.Contains)
                ? state with { Replicas = [.. state.Replicas.Except(cluster.Members)] }
            : LostCommits.Recorded(state, reports)
                ?? ArchiveState.Recorded(state, reports, cluster.UnixMs);
    }

    // A member that is down keeps its zone.
    private static MemberZone[]? ChangedZones(
        FailoverState state, IReadOnlyList<int> members, MemberReports reports)
    {
        string? ZoneOf(int id) => reports[id] is { } heard ? heard.Report.Zone : state.ZoneOf(id);

        int count = 0;
        bool hasChanged = false;
        for (int i = 0; i < members.Count; i++)
        {
            string? zone = ZoneOf(members[i]);
            count += zone is null ? 0 : 1;
            hasChanged |= zone != state.ZoneOf(members[i]);
        }

        return hasChanged || count != state.Zones.Count
            ?
            [
                .. members.Order().Where(id => ZoneOf(id) is not null)
                    .Select(id => new MemberZone(id, ZoneOf(id)!)),
            ]
            : null;
    }
}

// The state with which a cluster begins again after a major upgrade, or after the way back.
//
// pg_upgrade makes a database with another system identifier and a new first timeline, which the
// old state would take for a stranger's. So all that is about WAL and about other members is
// replaced. The rules, settings, login rules, history, records and keys stay.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>Says how a cluster begins again with one server.</summary>
/// <param name="NodeId">The node id of that server.</param>
/// <param name="SystemId">The system identifier of its database. The timelines are kept if it is
/// the same as before.</param>
/// <param name="Cause">A sentence for the history.</param>
/// <param name="UnixMs">The time of the event, in milliseconds since 1970.</param>
public sealed record UpgradedState(int NodeId, ulong SystemId, string Cause, long UnixMs)
{
    /// <summary>Returns an image with the same stored keys, and with the next generation's state of
    /// the database.</summary>
    /// <exception cref="InvalidDataException">The image has no managed database.</exception>
    public StateImage Of(StateImage image)
    {
        ArgumentNullException.ThrowIfNull(image);
        var old = image.Applied.Failover
            ?? throw new InvalidDataException("The state has no managed database.");
        return new(image.Applied with { Failover = Of(old) }, image.Requests);
    }

    // The epoch is vacant, so the leader appoints the server by its usual rules. In "strict" the
    // first commit then waits for a standby.
    internal FailoverState Of(FailoverState old) => old.Ended(old.Epoch) with
    {
        Revision = old.Revision + 1,
        SystemId = SystemId,
        History = SystemId == old.SystemId
            ? old.History
            : new TimelineHistory(new Timeline(1, long.MinValue + NodeId, 0)),
        Resumptions = SystemId == old.SystemId ? old.Resumptions : [],
        Primary = NodeId,
        Successor = 0,
        Quorums = [new SyncQuorum(NodeId, 0)],
        PausedUntilMs = 0,
        Zones = [],
        Witnesses = [],
        Replicas = [],
        OpenEvent = 0,
        Events =
        [
            .. old.Events.TakeLast(FailoverState.MostEvents - 1),
            new FailoverEvent
            {
                Number = old.LastEventNumber + 1,
                AtMs = UnixMs,
                Kind = EventKind.Maintenance,
                Epoch = old.Epoch + 1,
                Cause = Words.OneLine(Cause, FailoverEvent.MostTextBytes),
            },
        ],
    };
}

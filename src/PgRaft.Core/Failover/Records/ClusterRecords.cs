// Small named texts in which the program keeps what belongs to the whole cluster, and the events of
// its operations.
//
// Why it is hard: they must never get in the way of a failover. So each change is a log entry of
// its own, which leaves the state's revision alone, and the leader's decisions neither carry nor
// replace them. Their events have a list of their own, so that they push no failover out.
// Threading: immutable. Failure: none.
using System.Text;

namespace PgRaft.Core.Failover;

/// <summary>One named text.</summary>
/// <param name="Name">It is compared exactly.</param>
/// <param name="Value">It may be secret, so no log and no event has it.</param>
/// <param name="Revision">The log index of its last change.</param>
/// <param name="ChangedMs">The leader's Unix time at that change.</param>
public sealed record ClusterRecord(string Name, string Value, long Revision, long ChangedMs);

/// <param name="Revision">The log index of the last change; 0 = there was none.</param>
/// <param name="All">The records, ordered by name.</param>
/// <param name="Events">The last events of operations, oldest first.</param>
public sealed record ClusterRecords(
    long Revision, IReadOnlyList<ClusterRecord> All, IReadOnlyList<FailoverEvent> Events)
{
    /// <summary>The longest name, in UTF-8. Like the other limits it is a part of the format,
    /// because every member must refuse the same.</summary>
    public const int MostNameBytes = 100;

    /// <summary>The longest value, in UTF-8.</summary>
    public const int MostValueBytes = 32 * 1024;

    /// <summary>The limit for all names and values together.</summary>
    public const int MostBytes = 128 * 1024;

    /// <summary>So many records can exist.</summary>
    public const int MostRecords = 256;

    /// <summary>The records before the first change.</summary>
    public static readonly ClusterRecords None = new(0, [], []);

    internal bool AreWithinLimits => All.Count <= MostRecords
        && All.Sum(r => Encoding.UTF8.GetByteCount(r.Name) + Encoding.UTF8.GetByteCount(r.Value))
            <= MostBytes;

    /// <summary>The record with a name; null if there is none.</summary>
    public ClusterRecord? Find(string name) => All.FirstOrDefault(r => r.Name == name);

    /// <summary>The state that the leader has decided, with the records of the present one. Its new
    /// events are numbered after those of operations, which the leader may not have seen.</summary>
    internal static FailoverState Keep(FailoverState present, FailoverState decided)
    {
        long known = present.Events is [.., var last] ? last.Number : 0;
        long shift = present.LastEventNumber - known;
        long Shifted(long number) => number > known ? number + shift : number;
        return decided with
        {
            Records = present.Records,
            OpenEvent = Shifted(decided.OpenEvent),
            Events = [.. decided.Events.Select(e => e with { Number = Shifted(e.Number) })],
        };
    }
}

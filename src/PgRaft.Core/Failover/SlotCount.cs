// How far a server has the replication slots that every server keeps.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>A server's replication slots, without those of members.</summary>
/// <param name="Kept">How many it has.</param>
/// <param name="Missing">How many of the primary's it knows that it lacks.</param>
/// <param name="IsUntold">No primary has sent it its slots since it has started. A copy and a
/// rewind leave none.</param>
public readonly record struct SlotCount(int Kept, int Missing = 0, bool IsUntold = false);

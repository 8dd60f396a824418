// What the leader's decisions get from Raft, and what they give back.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>The replicated state at one moment.</summary>
/// <param name="State">The state of the managed database, or null until management has
/// begun.</param>
/// <param name="Members">The node ids of the members.</param>
/// <param name="DataVersion">The newest data version that all members can read.</param>
/// <param name="UnixMs">The time of day, by which maintenance ends.</param>
public readonly record struct ClusterView(
    FailoverState? State, IReadOnlyList<int> Members, int DataVersion, long UnixMs);

/// <summary>What the leader is to do.</summary>
/// <param name="Proposal">The state to propose, with its revision; null = none.</param>
/// <param name="Reason">Why it does that, or what it waits for; null = nothing is wrong.</param>
/// <param name="MustYield">Whether the leader is to give up Raft leadership.</param>
public readonly record struct LeaderOrder(
    FailoverState? Proposal = null, string? Reason = null, bool MustYield = false)
{
    /// <summary>The node id of the member that is to lead instead; 0 = this leader
    /// continues.</summary>
    public int NextLeader { get; init; }

    /// <summary>The operator who has given the order, or null if the leader has decided
    /// it.</summary>
    public string? OrderedBy { get; init; }

    /// <summary>What the open event of the history is marked with.</summary>
    public EventMarks Marks { get; init; }

    /// <summary>Proposes the next state. It takes effect only if "before" is still the present
    /// one.</summary>
    public static LeaderOrder Propose(FailoverState? before, FailoverState next, string? reason) =>
        new(next with { Revision = (before?.Revision ?? 0) + 1 }, reason);
}

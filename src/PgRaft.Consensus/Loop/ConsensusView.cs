// What the consensus loop publishes: who leads, the lease, and whether there is a majority. All of
// it is of one step, so a reader never sees the lease of one term beside the leader of another.
// What can become stale carries its deadline, and expires without a step.
// Threading: immutable. Failure: none.
namespace PgRaft.Consensus.Loop;

/// <summary>This node's leadership of one term.</summary>
/// <param name="Term">The term.</param>
/// <param name="Ended">Cancelled when it is over.</param>
internal sealed record LeaderTerm(long Term, CancellationToken Ended);

/// <summary>The members that are alive, on a node that calls all of them.</summary>
/// <param name="NodeIds">Those that answered recently, this node included, in order.</param>
/// <param name="SinceNs">Since when it has been these and no others.</param>
internal sealed record LiveSet(int[] NodeIds, long SinceNs);

/// <summary>The state of one node after a step. Deadlines are CLOCK_MONOTONIC nanoseconds.
/// </summary>
/// <param name="SelfId">This node.</param>
internal sealed record ConsensusView(int SelfId)
{
    /// <summary>The newest term whose leader is known.</summary>
    public long KnownTerm { get; init; }

    /// <summary>The leader of <see cref="KnownTerm"/>; 0 = there was none yet.</summary>
    public int KnownLeaderId { get; init; }

    /// <summary>Until when that leader counts as in contact; 0 if it is this node.</summary>
    public long ContactDeadlineNs { get; init; }

    /// <summary>The highest index that another leader has called committed.</summary>
    public long LeaderCommitIndex { get; init; }

    /// <summary>Whether this node is a candidate.</summary>
    public bool IsCandidate { get; init; }

    /// <summary>The term in which this node replicates its log; 0 = none.</summary>
    public long WonTerm { get; init; }

    /// <summary>This node's leadership, from when the first entry of its term is applied; null
    /// when it does not lead.</summary>
    public LeaderTerm? LeaderTerm { get; init; }

    /// <summary>The end of the lease; 0 = none, as always without <see cref="LeaderTerm"/>.
    /// </summary>
    public long LeaseDeadlineNs { get; init; }

    /// <summary>The newest term whose lease this node has given up permanently; 0 = none.</summary>
    public long CededTerm { get; init; }

    /// <summary>The newest term whose leader allows this node to campaign at once; 0 = none.
    /// </summary>
    public long ConsentTerm { get; init; }

    /// <summary>Until when it counts that too few members answered this node's requests for votes;
    /// 0 = not known.</summary>
    public long NoQuorumDeadlineNs { get; init; }

    /// <summary>The members that are alive; null = this node does not call all of them.</summary>
    public LiveSet? Live { get; init; }

    /// <summary>Whether this node leads a term. The log may have a later one before the engine has
    /// ended this leadership (hazard 29).</summary>
    public bool Leads(long term) => LeaderTerm?.Term == term;

    /// <summary>The node known to lead or to have led a term; 0 = not known.</summary>
    public int LeaderOf(long term) => KnownTerm == term ? KnownLeaderId : 0;

    /// <summary>The known leader of the newest term after one; 0 = none.</summary>
    public int LeaderAfter(long term) => KnownTerm > term ? KnownLeaderId : 0;

    /// <summary>Until when another leader of a term counts as in contact; 0 = none.</summary>
    public long ContactDeadlineOf(long term) => KnownTerm == term ? ContactDeadlineNs : 0;

    /// <summary>The leader of a term, if it is in contact at a time; 0 = none.</summary>
    public int LeaderAt(long term, long nowNs) => Leads(term) ? SelfId
        : nowNs < ContactDeadlineOf(term) ? KnownLeaderId
        : 0;

    /// <summary>Whether the leader of a term allows this node to campaign for the next.</summary>
    public bool HasConsentOf(long term) => term != 0 && term == ConsentTerm;
}

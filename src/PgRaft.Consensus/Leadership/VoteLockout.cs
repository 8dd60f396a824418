// For how long this node votes for no candidate, itself included, because a leader counts on it:
// for the lower election timeout after the leader's last sign of life.
//
// A restart forgets when that was (hazard 8), so the start counts as a sign of life. The leader may
// still count on what was promised before, with a longer timeout perhaps: so the timeout is on disk
// before anything is promised by it.
// Threading: any thread. Failure: the disk's, when it is made.
using PgRaft.Consensus.Storage;

namespace PgRaft.Consensus.Leadership;

/// <summary>What this voter has promised to leaders.</summary>
internal sealed class VoteLockout
{
    private readonly NodeOptions _options;
    private readonly int _forgottenMs;
    private readonly long _startedAt;
    private long _heardAt;

    /// <summary>Begins with what was promised before the start. A node that has never seen a term
    /// has promised nothing.</summary>
    public VoteLockout(NodeOptions options, TermStore terms)
    {
        _options = options;
        _forgottenMs = terms.Term > 0
            ? Math.Max(terms.VoteLockoutMs, options.ElectionTimeoutMs)
            : 0;
        if (terms.VoteLockoutMs < options.ElectionTimeoutMs)
        {
            terms.WriteVoteLockout(options.ElectionTimeoutMs);
        }

        _startedAt = options.Clock.GetTimestamp();
    }

    /// <summary>Whether a leader may count on this node's not voting.</summary>
    public bool IsActive => Since(_startedAt) <= _forgottenMs
        || Since(Volatile.Read(ref _heardAt)) <= _options.ElectionTimeoutMs;

    /// <summary>A leader gives a sign of life; to be called before it is answered.</summary>
    public void LeaderHeard() => Volatile.Write(ref _heardAt, _options.Clock.GetTimestamp());

    private double Since(long timestamp) =>
        _options.Clock.GetElapsedTime(timestamp).TotalMilliseconds;
}

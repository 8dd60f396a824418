// When the engine has last heard of its leader, past which most appends go (hazard 50).
//
// Why it is hard: only the engine may decide whose follower this node is, and it must not miss its
// leader. So it gets the first append of a term, and one as often as its election timeout could
// notice.
// Threading: under the turn of requests (RequestTurn), but for IsPassed. Failure: none.
using PgRaft.Consensus.Engine;

namespace PgRaft.Consensus.Requests;

/// <summary>What the engine knows of its leader.</summary>
internal sealed class EngineFollowing(NodeOptions options)
{
    private long _term;
    private long _heardAt;
    private bool _isPassed;

    /// <summary>Whether entries are being taken past the engine, which must not campaign
    /// meanwhile: heartbeats wait until they are on disk.</summary>
    public bool IsPassed
    {
        get => Volatile.Read(ref _isPassed);
        set => Volatile.Write(ref _isPassed, value);
    }

    /// <summary>Whether the engine follows the leader of a term, and has heard it lately.</summary>
    public bool IsFresh(long term) => term == _term
        && options.Clock.GetElapsedTime(_heardAt).TotalMilliseconds
            < EngineOptions.UnheardMs(options.ElectionTimeoutMs);

    /// <summary>The engine has accepted an append of a term that came at a time.</summary>
    public void Heard(long term, long at) => (_term, _heardAt) = (term, at);

    /// <summary>Until the engine has answered the next append it is not known to follow.</summary>
    public void Forget() => _term = 0;
}

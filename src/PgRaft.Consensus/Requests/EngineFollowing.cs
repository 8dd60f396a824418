// Tells the engine of its leader, whose entries go past it (hazard 50).
//
// Why it is hard: only the engine may decide whose follower this node is, and it must not miss its
// leader. So it hears of the first message of a term, and of one as often as its election timeout
// could notice.
// Threading: under the turn of requests (RequestTurn), but for IsAppending. Failure: as the engine.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Node;

namespace PgRaft.Consensus.Requests;

/// <summary>What the engine knows of its leader.</summary>
internal sealed class EngineFollowing(NodeOptions options, CurrentEngine engine)
{
    private long _term;
    private long _heardAt;
    private bool _isAppending;

    /// <summary>Whether a leader's entries are being written. The engine must not campaign
    /// meanwhile: heartbeats wait until they are on disk.</summary>
    public bool IsAppending
    {
        get => Volatile.Read(ref _isAppending);
        set => Volatile.Write(ref _isAppending, value);
    }

    /// <summary>The leader of a term has sent something. Afterwards the engine follows it, and the
    /// term is on disk; or this node has a later one.</summary>
    public async ValueTask HearAsync(int leaderId, long term, CancellationToken token)
    {
        long now = options.Clock.GetTimestamp();
        if (term == _term && options.Clock.GetElapsedTime(_heardAt, now).TotalMilliseconds
            < EngineOptions.UnheardMs(options.ElectionTimeoutMs))
        {
            return;
        }

        Forget();
        var result = await engine.Value.OnHeartbeatAsync(leaderId, term, token)
            .ConfigureAwait(false);
        if (result.Term <= term)
        {
            (_term, _heardAt) = (term, now);
        }
    }

    /// <summary>Until the engine has heard of the next message it is not known to follow.</summary>
    public void Forget() => _term = 0;
}

// Keeps votes, appends, and changes of what this node belongs to apart: a leader's lease rests on
// the order of the first two (hazard 23).
//
// What waited is judged again: the previous holder of the turn may have asked this node to join
// another founding, or have founded or restored it.
// Threading: any thread. Failure: as PeerAdmission, and cancellation; then there is nothing to
// leave.
using PgRaft.Consensus.Transport;

namespace PgRaft.Consensus.Requests;

/// <summary>One at a time.</summary>
internal sealed class RequestTurn(PeerAdmission admission, EngineFollowing following) : IDisposable
{
    private readonly SemaphoreSlim _turn = new(1, 1);

    /// <summary>Waits for the turn of a member's request. To be followed by <see cref="Leave"/>.
    /// </summary>
    public async ValueTask EnterAsync(Hello peer, MessageType type, CancellationToken token)
    {
        await _turn.WaitAsync(token).ConfigureAwait(false);
        try
        {
            admission.RejectForeignPeer(peer, type);
            if (type == MessageType.Append)
            {
                admission.RequireMembership(peer.NodeId);
            }
        }
        catch
        {
            _turn.Release();
            throw;
        }
    }

    /// <summary>Waits until no member's request is handled. To be followed by <see cref="Leave"/>.
    /// </summary>
    public Task EnterAsync(CancellationToken token) => _turn.WaitAsync(token);

    /// <summary>The next may have its turn.</summary>
    public void Leave() => _turn.Release();

    /// <summary>Makes a change that no request of a member may overlap.</summary>
    public async Task ChangeAsync(Func<Task> change)
    {
        await _turn.WaitAsync(CancellationToken.None).ConfigureAwait(false);
        try
        {
            following.Forget();
            await change().ConfigureAwait(false);
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _turn.Dispose();
}

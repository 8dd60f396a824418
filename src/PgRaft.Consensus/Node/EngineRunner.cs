// Starts and stops the engine. A node that begins another cluster gets another one, because an
// engine keeps its members and its role.
// Threading: any thread; a caller that changes the engine of a started node has the turn
// (EnterAsync).
// Failure: the engine's, and the disk's.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;

namespace PgRaft.Consensus.Node;

/// <summary>The engine's beginning and end.</summary>
internal sealed class EngineRunner(
    NodeOptions options, EngineLog log, ConsensusLoop loop, CurrentEngine current,
    ActiveConfiguration active, MembershipKeeper keeper, OtherMembers others,
    OwnLeadership leadership, ILogger logger) : IAsyncDisposable
{
    // Not disposed: a later caller is told that the node is stopping.
    private readonly SemaphoreSlim _turn = new(1, 1);
    private RaftEngine? _running;

    /// <summary>Raised when an engine has started; must not block.</summary>
    public event Action? Started;

    /// <summary>Waits until no other caller replaces the engine. To be followed by
    /// <see cref="Leave"/>.</summary>
    public Task EnterAsync(CancellationToken token) => _turn.WaitAsync(token);

    /// <summary>Others may replace the engine.</summary>
    public void Leave() => _turn.Release();

    /// <summary>Starts an engine.</summary>
    public async Task StartAsync(CancellationToken token)
    {
        // By the configuration that counts: a node that was once the only member may have been
        // removed.
        var members = keeper.Begin();
        if (active.Members.IsOnly(options.Self.NodeId))
        {
            await log.BeginSoleTermAsync(options.Self.NodeId).ConfigureAwait(false);
        }

        var engine = new RaftEngine(
            new EngineOptions(options.ElectionTimeoutMs),
            new EngineLogger(
                logger, () => loop.View.IsCandidate,
                () => loop.Post(new CandidacyChanged(log.Term, IsCandidate: false))))
        {
            AuditTrail = log,
        };
        engine.LeaderChanged += (_, member) => leadership.LeaderChanged(member);
        current.Value = engine;
        _running = engine;
        others.UpdateReplication();
        await engine.StartAsync(members, token).ConfigureAwait(false);
        Started?.Invoke();
    }

    /// <summary>Stops the engine, if one runs.</summary>
    public async Task StopAsync()
    {
        if (Interlocked.Exchange(ref _running, null) is { } engine)
        {
            await engine.EndAsync().ConfigureAwait(false);
            await leadership.EndAsync().ConfigureAwait(false);
        }
    }

    /// <summary>Stops the engine permanently. A replacement under way starts another one first.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        await EnterAsync(CancellationToken.None).ConfigureAwait(false);
        await StopAsync().ConfigureAwait(false);
        Leave();
    }

    /// <summary>Makes a change that no engine may see, and starts another one, whatever came of it.
    /// </summary>
    public async Task WithoutEngineAsync(Func<Task> change)
    {
        await StopAsync().ConfigureAwait(false);
        try
        {
            await change().ConfigureAwait(false);
        }
        finally
        {
            keeper.Forget();
            loop.Post(new ClusterLeft());
            await StartAsync(CancellationToken.None).ConfigureAwait(false);
        }
    }
}

// The connections to one other node and what was learned over them. A connection that broke is made
// again, also when there is nothing to send: a follower has no other way to learn that a member is
// back, and would keep saying that it cannot be reached.
// Threading: any thread. Failure: see PeerChannel.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Metrics;
using PgRaft.Consensus.Transport;
using PgRaft.Consensus.Transport.Security;

namespace PgRaft.Consensus.Engine;

/// <summary>One other node.</summary>
internal sealed class Peer : IAsyncDisposable
{
    // More is better sent apart: it would hold up readers for a while on a slow link.
    private const int BulkBytes = 64 * 1024;
    private static readonly TimeSpan FirstPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan ReconnectTimeout = TimeSpan.FromSeconds(5);
    private readonly ConnectionHealth _health;
    private readonly CancellationTokenSource _closed = new();
    private int _reconnecting;

    /// <summary>Prepares the connections; none is made before it is used.</summary>
    /// <param name="address">Where it is.</param>
    /// <param name="hello">This node's hello for a kind of connection to it.</param>
    /// <param name="contact">What is known of the node already.</param>
    /// <param name="logger">For connection failures.</param>
    /// <param name="heard">Told what it says of itself.</param>
    /// <param name="meters">Told of the bytes that pass.</param>
    /// <param name="security">Decides which connections are accepted.</param>
    public Peer(
        MemberAddress address, Func<ChannelKind, Hello> hello, PeerContact contact, ILogger logger,
        Action<Hello>? heard = null, NodeMeters? meters = null, PeerSecurity? security = null)
    {
        Meters = meters ??= new NodeMeters();
        Contact = contact;
        Address = address;
        _health = new ConnectionHealth(address, logger) { Broke = () => _ = ReconnectAsync() };
        var lookup = new HostLookup(address.Host);
        lookup.Prepare();
        PeerChannel Channel(ChannelKind kind) =>
            new(address, () => hello(kind), _health, meters, heard, lookup, security);
        Consensus = Channel(ChannelKind.Consensus);
        Snapshot = Channel(ChannelKind.Snapshot);
        Client = Channel(ChannelKind.Client);
        Bulk = Channel(ChannelKind.Client);
    }

    /// <summary>The peer's id and address.</summary>
    public MemberAddress Address { get; }

    /// <summary>Votes and appends.</summary>
    public PeerChannel Consensus { get; }

    /// <summary>Snapshots.</summary>
    public PeerChannel Snapshot { get; }

    /// <summary>Read indexes and forwarded requests.</summary>
    public PeerChannel Client { get; }

    /// <summary>Long requests of clients.</summary>
    public PeerChannel Bulk { get; }

    /// <summary>What its answers told.</summary>
    public PeerContact Contact { get; }

    /// <summary>What is told of the bytes and times of these connections.</summary>
    public NodeMeters Meters { get; }

    /// <summary>Why it could not be reached; null while it can.</summary>
    public string? LastError => _health.LastError;

    /// <summary>How long it refuses votes after it has heard a leader, as far as known; 0 = not
    /// yet.</summary>
    /// <remarks>The shortest it has said: a connection that was not made again since the peer was
    /// restarted with a shorter one still has the old.</remarks>
    public int ElectionTimeoutMs => Shortest(
        Consensus.PeerElectionTimeoutMs,
        Shortest(Snapshot.PeerElectionTimeoutMs, Client.PeerElectionTimeoutMs));

    /// <summary>The connection for a client's request of so many bytes: a long one has another, so
    /// that the rest need not wait until it has been sent.</summary>
    public PeerChannel ClientFor(int bytes) => bytes > BulkBytes ? Bulk : Client;

    /// <summary>The shorter of two timeouts of which 0 is none.</summary>
    internal static int Shortest(int one, int other) =>
        one == 0 || other == 0 ? Math.Max(one, other) : Math.Min(one, other);

    /// <summary>Connects, so that both say hello; if that fails, again and again.</summary>
    public async Task GreetAsync()
    {
        try
        {
            await Consensus.OpenAsync(_closed.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (e is PeerUnavailableException or OperationCanceledException
            or ObjectDisposedException)
        {
            // It is tried again like a connection that broke.
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _closed.CancelAsync().ConfigureAwait(false);
        await Consensus.DisposeAsync().ConfigureAwait(false);
        await Snapshot.DisposeAsync().ConfigureAwait(false);
        await Client.DisposeAsync().ConfigureAwait(false);
        await Bulk.DisposeAsync().ConfigureAwait(false);
    }

    private async Task ReconnectAsync()
    {
        try
        {
            while (_health.LastError is not null && Interlocked.Exchange(ref _reconnecting, 1) == 0)
            {
                await ReconnectUntilHealthyAsync().ConfigureAwait(false);
                Volatile.Write(ref _reconnecting, 0);
            }
        }
        catch (OperationCanceledException)
        {
            // The node is a peer no more.
        }
    }

    // The calls of a leader connect long before the first pause is over.
    private async Task ReconnectUntilHealthyAsync()
    {
        for (var pause = FirstPause; _health.LastError is not null; pause *= 2)
        {
            pause = pause < LongestPause ? pause : LongestPause;

            // A pause between dials: nothing signals that the member is back.
            await Task.Delay(pause, _closed.Token).ConfigureAwait(false);
            int failures = _health.Failures;
            if (_health.LastError is not null && await TryReconnectAsync().ConfigureAwait(false)
                && failures == _health.Failures)
            {
                _health.Restored();
            }
        }
    }

    private async Task<bool> TryReconnectAsync()
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(_closed.Token);
        limit.CancelAfter(ReconnectTimeout);
        try
        {
            await Consensus.ReconnectAsync(limit.Token).ConfigureAwait(false);
            await Snapshot.ReconnectAsync(limit.Token).ConfigureAwait(false);
            await Client.ReconnectAsync(limit.Token).ConfigureAwait(false);
            return true;
        }
        catch (PeerUnavailableException)
        {
            return false;
        }
        catch (OperationCanceledException) when (!_closed.IsCancellationRequested)
        {
            return false;
        }
    }
}

// The addresses of a host. Asking a name server cannot be cancelled, and takes as long as the C
// library likes, half a minute if no server answers: it goes on in a thread of its own, and a
// caller that asks again meanwhile waits for the same answer.
//
// Why it is hard: members must find one another when the name server is what has failed. What it
// said last is therefore kept, and used when it says nothing better soon.
// Threading: any thread. Failure: SocketException, before the first answer only.
using System.Net;
using System.Net.Sockets;
using PgRaft.Consensus.Engine;

namespace PgRaft.Consensus.Transport;

/// <summary>Looks one host up, as often as asked.</summary>
/// <param name="host">Host name or IP address.</param>
/// <param name="resolve">Asks for the addresses of a name; blocks.</param>
public sealed class HostLookup(string host, Func<string, IPAddress[]>? resolve = null)
{
    private static readonly TimeSpan Soon = TimeSpan.FromSeconds(1);
    private readonly Func<string, IPAddress[]> _resolve = resolve ?? Dns.GetHostAddresses;
    private readonly Lock _gate = new();
    private Task<IPAddress[]>? _running;
    private volatile IPAddress[]? _known;

    /// <summary>The addresses of the host, at least one; those of before if there is no answer
    /// within a second.</summary>
    /// <exception cref="SocketException">It has none, or the lookup failed.</exception>
    public async Task<IPAddress[]> FindAsync(CancellationToken token)
    {
        if (IPAddress.TryParse(host, out var address))
        {
            return [address];
        }

        var running = Begin();
        if (_known is not { } known)
        {
            return await running.WaitAsync(token).ConfigureAwait(false);
        }

        try
        {
            return await running.WaitAsync(Soon, token).ConfigureAwait(false);
        }
        catch (Exception e) when (e is SocketException or TimeoutException)
        {
            return known;
        }
    }

    /// <summary>Looks it up, so that there is an answer when there is no name server.</summary>
    public void Prepare()
    {
        if (!IPAddress.TryParse(host, out _))
        {
            Begin();
        }
    }

    private Task<IPAddress[]> Begin()
    {
        lock (_gate)
        {
            if (_running is not { IsCompleted: false })
            {
                _running = DedicatedThread.RunAsync(Resolve, CancellationToken.None);
                _running.Observe();
            }

            return _running;
        }
    }

    private IPAddress[] Resolve()
    {
        var found = _resolve(host);
        _known = found;
        return found;
    }
}

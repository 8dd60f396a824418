// Connections whose peer is not identified yet. There may be so many; one more is the end of the
// oldest, for a member has said who it is long before a stranger's silence is over.
// Threading: any thread. Failure: none; the reader of the oldest finds it closed.
using System.Net.Sockets;

namespace PgRaft.Consensus.Transport;

/// <summary>Accepted connections before their hello.</summary>
internal sealed class Newcomers(int most)
{
    private readonly Lock _gate = new();
    private readonly List<Socket> _sockets = [];

    /// <summary>One was accepted.</summary>
    public void Enter(Socket socket)
    {
        Socket? oldest = null;
        lock (_gate)
        {
            if (_sockets.Count == most)
            {
                oldest = _sockets[0];
                _sockets.RemoveAt(0);
            }

            _sockets.Add(socket);
        }

        oldest?.Dispose();
    }

    /// <summary>It has said whose it is, or has ended.</summary>
    public void Leave(Socket socket)
    {
        lock (_gate)
        {
            _sockets.Remove(socket);
        }
    }
}

// Hands out TCP ports that nobody listens on, from below the kernel's range of ephemeral ports:
// one from that range could be taken by an outgoing connection before the server binds it.
//
// A port is not listened on while its server is down, so each process takes its ports from blocks
// that it has claimed, by the name of a socket, until it ends.
//
// Threading: under the lock of the claims; no port is given out twice in a run. Failure: throws
// when every block is claimed.

using System.Net;
using System.Net.Sockets;

namespace PgRaft.Harness;

internal static class Ports
{
    private const int Lowest = 12000;
    private const int Highest = 32000;
    private const int BlockPorts = 100;

    private static readonly List<Socket> Claims = [];
    private static int _next;

    public static int Next()
    {
        lock (Claims)
        {
            while (true)
            {
                _next = _next % BlockPorts == 0 ? ClaimBlock() : _next;
                var port = _next++;
                if (IsFree(port))
                {
                    return port;
                }
            }
        }
    }

    // Its first port.
    private static int ClaimBlock()
    {
        int[] blocks = [.. Enumerable.Range(0, (Highest - Lowest) / BlockPorts)];
        Random.Shared.Shuffle(blocks);
        foreach (var block in blocks)
        {
            var claim = new Socket(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
            try
            {
                claim.Bind(new UnixDomainSocketEndPoint($"\0pgraft-test-ports-{block}"));
                Claims.Add(claim);
                return Lowest + (block * BlockPorts);
            }
            catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
            {
                claim.Dispose();
            }
        }

        throw new InvalidOperationException("All ports for tests are given out.");
    }

    private static bool IsFree(int port)
    {
        try
        {
            using var listener = new TcpListener(IPAddress.Loopback, port);
            listener.Start();
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}

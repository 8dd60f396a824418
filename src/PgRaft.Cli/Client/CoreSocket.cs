// Asks a node on this host through its request socket, where there is no database to log in to.
// Threading: blocks the caller for a few seconds at most. Failure: none; the result is null if the
// node does not answer.
using System.Net.Sockets;
using PgRaft.Core;
using PgRaft.Server.Protocol;

namespace PgRaft.Cli.Client;

internal static class CoreSocket
{
    private const int TimeoutMs = 5000;

    /// <summary>Returns null if the node does not run, or has no leader that could confirm its
    /// membership.</summary>
    /// <param name="directory">The node's pgraft.data_dir.</param>
    public static bool? IsMember(string directory)
    {
        try
        {
            using var socket =
                new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
            socket.ReceiveTimeout = 2 * TimeoutMs;
            socket.Connect(new UnixDomainSocketEndPoint($"{directory}/{Wire.SocketName}"));
            using var stream = new NetworkStream(socket);
            byte[] frame = new byte[Wire.LengthBytes + Wire.HeaderBytes];
            new RequestHeader(RequestCode.LogSync, 0, 1, TimeoutMs, 0).Write(frame, 0);
            stream.Write(frame);
            stream.ReadExactly(frame);
            return (StatusCode)BitConverter.ToInt32(frame, Wire.LengthBytes) switch
            {
                StatusCode.Ok => true,
                StatusCode.WrongState => false,
                _ => null,
            };
        }
        catch (Exception e) when (e is SocketException or IOException or ArgumentException)
        {
            return null;
        }
    }
}

// The socket at which other commands ask "pgraft run" to start its server, as they would ask
// systemd. The answer is one line, which is empty once the server has started.
// Threading: any thread. Failure: CommandException.
using System.Net.Sockets;

namespace PgRaft.Cli.Host;

internal static class RunSocket
{
    public const string Name = "run.sock";

    public static string PathOf(LocalServer server) => $"{server.Home}/{Name}";

    /// <summary>Asks "pgraft run", from another process, to start the server. Returns false if no
    /// "pgraft run" looks after this server.</summary>
    public static bool AskToStart(LocalServer server)
    {
        using var socket = TryConnect(server);
        if (socket is null)
        {
            return false;
        }

        socket.Send("\n"u8);
        using var reader = new StreamReader(new NetworkStream(socket));
        return reader.ReadLine() is var answer && answer == "" ? true : throw new CommandException(
            ExitCode.Failed, $"the server did not start: {answer ?? "its container stops"}",
            "See the container's log.");
    }

    public static Socket? TryConnect(LocalServer server)
    {
        if (!Files.Exists(PathOf(server)))
        {
            return null;
        }

        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            socket.Connect(new UnixDomainSocketEndPoint(PathOf(server)));
            return socket;
        }
        catch (SocketException)
        {
            socket.Dispose();
            return null;
        }
    }
}

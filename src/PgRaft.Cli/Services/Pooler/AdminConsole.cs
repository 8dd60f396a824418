// PgBouncer's admin console, on the Unix socket in the pooler's directory. It lets its own user in
// without a password.
//
// Why not Npgsql: the console knows only simple queries, and PAUSE is answered whenever the last
// session ends, which may be never. So each exchange ends with a SHOW, and only that is awaited.
// Threading: one thread. Failure: IOException or SocketException, also if PgBouncer hangs.
using System.Buffers.Binary;
using System.Net.Sockets;
using System.Text;

namespace PgRaft.Cli.Services;

internal sealed class AdminConsole : IDisposable
{
    private const int LimitMs = 10_000;
    private const string Startup = "\0\u0003\0\0user\0pgbouncer\0database\0pgbouncer\0\0";

    // The number of bytes that follow a column's name in a RowDescription.
    private const int ColumnBytes = 18;

    private readonly Socket _socket = new(AddressFamily.Unix, SocketType.Stream, 0)
    {
        ReceiveTimeout = LimitMs,
        SendTimeout = LimitMs,
    };

    private readonly BufferedStream _input;

    public AdminConsole(string path)
    {
        try
        {
            _socket.Connect(new UnixDomainSocketEndPoint(path));
            _input = new BufferedStream(new NetworkStream(_socket));
            _socket.Send(Message("", Startup));
            while (Read().Type != 'Z')
            {
                // The parameters that PgBouncer reports at a login are not needed.
            }
        }
        catch
        {
            _socket.Dispose();
            throw;
        }
    }

    /// <summary>Sends all commands in one write, so that no client's request comes between
    /// them.</summary>
    public void Run(params string[] commands) => Exchange([.. commands, "SHOW VERSION"]);

    public List<Dictionary<string, string>> Show(string what) => Exchange([$"SHOW {what}"]);

    public void Dispose()
    {
        _input.Dispose();
        _socket.Dispose();
    }

    // Each character stands for one byte, so that names go back to PgBouncer exactly as they came.
    private static byte[] Message(string type, string body)
    {
        byte[] message = Encoding.Latin1.GetBytes($"{type}\0\0\0\0{body}");
        BinaryPrimitives.WriteInt32BigEndian(
            message.AsSpan(type.Length), message.Length - type.Length);
        return message;
    }

    private static List<string> ColumnsOf(string body)
    {
        List<string> names = [];
        for (int at = sizeof(short); at < body.Length; at += names[^1].Length + 1 + ColumnBytes)
        {
            names.Add(body[at..body.IndexOf('\0', at)]);
        }

        return names;
    }

    private static Dictionary<string, string> RowOf(List<string> columns, byte[] body)
    {
        var row = new Dictionary<string, string>();
        int at = sizeof(short);
        foreach (string column in columns)
        {
            int length = Math.Max(BinaryPrimitives.ReadInt32BigEndian(body.AsSpan(at)), 0);
            row[column] = Encoding.Latin1.GetString(body, at + sizeof(int), length);
            at += sizeof(int) + length;
        }

        return row;
    }

    private List<Dictionary<string, string>> Exchange(string[] commands)
    {
        _socket.Send(commands.SelectMany(command => Message("Q", $"{command}\0")).ToArray());
        List<string> columns = [];
        List<Dictionary<string, string>> rows = [];
        for (bool isShown = false; ;)
        {
            var (type, body) = Read();
            string text = Encoding.Latin1.GetString(body);
            switch (type)
            {
                case 'T':
                    columns = ColumnsOf(text);
                    break;
                case 'D':
                    rows.Add(RowOf(columns, body));
                    break;
                case 'C':
                    isShown = text == "SHOW\0";
                    break;
                case 'E':
                    string? error = text.Split('\0').FirstOrDefault(field => field is ['M', ..]);
                    PoolerLog.Warn($"PgBouncer refuses {commands[0]}: {error?[1..]}");
                    break;
                case 'Z' when isShown:
                    return rows;
            }
        }
    }

    private (char Type, byte[] Body) Read()
    {
        Span<byte> head = stackalloc byte[1 + sizeof(int)];
        _input.ReadExactly(head);
        byte[] body = new byte[BinaryPrimitives.ReadInt32BigEndian(head[1..]) - sizeof(int)];
        _input.ReadExactly(body);
        return ((char)head[0], body);
    }
}

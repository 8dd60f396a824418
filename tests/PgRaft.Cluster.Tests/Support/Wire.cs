// A client that sends PostgreSQL's messages one by one, in orders that no driver lets a test
// choose.
//
// Threading: one task. Failure: a server that closes the connection, or is silent, throws.
using System.Buffers.Binary;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;

namespace PgRaft.Cluster.Tests.Support;

internal sealed class Wire(Stream requests, Stream answers) : IAsyncDisposable
{
    public const int HeaderBytes = 5;
    private const int Protocol = 3 << 16;
    private const int TlsRequest = 80877103;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);

    public static byte[] Sync => Message('S', []);

    public static byte[] Flush => Message('H', []);

    public static byte[] Close => Message('C', Text("Snone"));

    public int Pid { get; private set; }

    public static async Task<Wire> OpenAsync(
        TestServer server, string options, bool hasTls = false)
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        await socket.ConnectAsync(server.Place.Address, server.Port);
        Stream stream = new NetworkStream(socket, ownsSocket: true);
        stream = hasTls ? await EncryptAsync(stream) : stream;
        return await StartAsync(stream, stream, options);
    }

    /// <summary>Begins a session over a connection that is there.</summary>
    public static async Task<Wire> StartAsync(Stream requests, Stream answers, string options)
    {
        var wire = new Wire(requests, answers);
        byte[] start = [.. Number(Protocol), .. Text(
            $"user\0{TestRun.SuperUser}\0database\0postgres\0options\0{options}\0")];
        Assert.Equal("", await wire.AskAsync([.. Number(start.Length + sizeof(int)), .. start]));
        return wire;
    }

    public static byte[] Query(string sql) => Message('Q', Text(sql));

    public static byte[] Parse(string sql, string name) =>
        Message('P', [.. Text(name), .. Text(sql), 0, 0]);

    public static byte[] Describe(string name) => Message('D', Text($"S{name}"));

    public static byte[] Execute(string name) =>
    [
        .. Message('B', [0, .. Text(name), 0, 0, 0, 0, 0, 0]),
        .. Message('E', [0, .. Number(0)]),
    ];

    public static byte[] Extended(string sql) => [.. Parse(sql, ""), .. Execute("")];

    /// <summary>The fast-path call of a function without arguments.</summary>
    public static byte[] Call(int function) =>
        Message('F', [.. Number(function), 0, 0, 0, 0, 0, 0]);

    public Task<string> AskAsync(string sql) => AskAsync(Query(sql));

    /// <summary>Sends it in one piece; returns as <see cref="ReadAsync"/>.</summary>
    public async Task<string> AskAsync(byte[] messages, char until = 'Z')
    {
        await requests.WriteAsync(messages);
        return await ReadAsync(until);
    }

    /// <summary>The last value or notice before a message of this type; of an error its SQLSTATE
    /// and detail.</summary>
    public async Task<string> ReadAsync(char until = 'Z')
    {
        string last = "";
        byte[] header = new byte[HeaderBytes];
        while (header[0] != until)
        {
            await answers.ReadExactlyAsync(header).AsTask().WaitAsync(Patience);
            byte[] body = new byte[BinaryPrimitives.ReadInt32BigEndian(header.AsSpan(1)) - 4];
            await answers.ReadExactlyAsync(body);
            Pid = header[0] == 'K' ? BinaryPrimitives.ReadInt32BigEndian(body) : Pid;
            last = (char)header[0] switch
            {
                'D' => Encoding.UTF8.GetString(body.AsSpan(6)),
                'V' => Encoding.UTF8.GetString(body.AsSpan(4)),
                'd' => Encoding.UTF8.GetString(body).Trim(),
                'N' => Field(body, 'M'),
                'E' => $"{Field(body, 'C')} {Field(body, 'D')}".Trim(),
                _ => last,
            };
        }

        return last;
    }

    public ValueTask DisposeAsync() => requests.DisposeAsync();

    // The certificate is the test's own.
#pragma warning disable CA5359
    private static async Task<Stream> EncryptAsync(Stream plain)
    {
        await plain.WriteAsync((byte[])[.. Number(8), .. Number(TlsRequest)]);
        await plain.ReadExactlyAsync(new byte[1]);
        var encrypted = new SslStream(plain, leaveInnerStreamOpen: false, (_, _, _, _) => true);
        await encrypted.AuthenticateAsClientAsync("localhost");
        return encrypted;
    }
#pragma warning restore CA5359

    private static string Field(byte[] body, char code) => Encoding.UTF8.GetString(body)
        .Split('\0').FirstOrDefault(field => field.StartsWith(code))?[1..] ?? "";

    private static byte[] Message(char type, byte[] body) =>
        [(byte)type, .. Number(body.Length + sizeof(int)), .. body];

    private static byte[] Text(string text) => Encoding.UTF8.GetBytes(text + '\0');

    private static byte[] Number(int value) =>
        BitConverter.GetBytes(System.Net.IPAddress.HostToNetworkOrder(value));
}

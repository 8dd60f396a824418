// A member is dialled for as long as its distance asks for, at each of its addresses in turn.
using System.Net;
using System.Net.Sockets;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class PeerDialTests
{
    private const string Name = "member.invalid";
    private const int Answer = 7;

    // More than the second that a dial has at least; the election timeout allows it.
    private static readonly TimeSpan FarAway = TimeSpan.FromMilliseconds(1500);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(15);

    [Fact]
    public async Task A_member_as_far_away_as_the_election_timeout_allows_is_reached()
    {
        await using var fake = await AnsweringAsync();
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var way = ForwardAsync(listener, fake.Address.Port);
        int port = ((IPEndPoint)listener.LocalEndpoint).Port;
        await using (var channel = FakePeer.Call(
            fake.Address with { Port = port }, asNodeId: 1, electionTimeoutMs: 5000))
        {
            Assert.Equal(Answer, await CallAsync(channel, Patience));
        }

        await way;
    }

    [Fact]
    public async Task An_address_that_swallows_packets_does_not_hide_the_next()
    {
        await using var fake = await AnsweringAsync();
        var silent = IPAddress.Parse("127.0.0.2");
        using var full = new Socket(SocketType.Stream, ProtocolType.Tcp);
        full.Bind(new IPEndPoint(silent, fake.Address.Port));
        full.Listen(0);
        using var first = await FillAsync(full);
        await using var channel = FakePeer.Call(
            fake.Address with { Host = Name }, asNodeId: 1,
            lookup: new HostLookup(Name, _ => [silent, IPAddress.Loopback]));

        await Assert.ThrowsAsync<PeerUnavailableException>(() => CallAsync(channel, Patience));
        Assert.Equal(Answer, await CallAsync(channel, Patience));
    }

    // What is accepted by nobody fills the queue; after that nothing is answered.
    private static async Task<Connections> FillAsync(Socket listening)
    {
        var made = new Connections();
        while (true)
        {
            var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
            made.Add(socket);
            using var limit = new CancellationTokenSource(TimeSpan.FromMilliseconds(500));
            try
            {
                await socket.ConnectAsync(listening.LocalEndPoint!, limit.Token);
            }
            catch (OperationCanceledException)
            {
                return made;
            }

            Assert.InRange(made.Count, 1, 10);
        }
    }

    private static async Task ForwardAsync(TcpListener listener, int port)
    {
        using var near = await listener.AcceptTcpClientAsync(TestCluster.Limit);
        using var far = new TcpClient();
        await far.ConnectAsync(IPAddress.Loopback, port, TestCluster.Limit);

        // The way itself is what takes time.
        await Task.Delay(FarAway, TestCluster.Limit);
        await Task.WhenAny(CopyAsync(near, far), CopyAsync(far, near));
    }

    private static Task CopyAsync(TcpClient from, TcpClient to) =>
        from.GetStream().CopyToAsync(to.GetStream(), TestCluster.Limit);

    private static async Task<long> CallAsync(PeerChannel channel, TimeSpan timeout) =>
        new BodyReader(await channel.CallAsync(
            MessageType.Report, new FrameWriter(), timeout, TestCluster.Limit)).Int64();

    private static Task<FakePeer> AnsweringAsync() => FakePeer.StartAsync((_, answer, _) =>
    {
        answer.Int64(Answer);
        return ValueTask.CompletedTask;
    });

    private sealed class Connections : List<Socket>, IDisposable
    {
        public void Dispose() => ForEach(s => s.Dispose());
    }
}

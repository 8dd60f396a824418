// Members that are copies of one database authenticate each other without a secret of their own.
// A node without a database neither offers nor answers a challenge.
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using PgRaft.Consensus.Metrics;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Consensus.Transport.Security;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class MemberKeyTests : IAsyncDisposable
{
    private const string Record = "database";
    private const int Required = 210;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);
    private readonly TemporaryDirectory _marks = new();
    private readonly TestCluster _cluster = new()
    {
        ElectionTimeout = 1000,
        Runtime = TestCluster.DefaultRuntime with { ManagesDatabase = true },
    };

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _marks.Dispose();
    }

    [Fact]
    public void The_keyed_hash_is_that_of_the_runtime_at_every_length()
    {
        byte[] bytes = RandomNumberGenerator.GetBytes(400);
        for (int length = 0; length <= 200; length++)
        {
            byte[] key = bytes[..length];
            byte[] message = bytes[^(200 - length)..];
            Assert.Equal(HMACSHA256.HashData(key, message), Hmac.Of(key, message));
        }
    }

    [Fact]
    public async Task A_new_managed_cluster_takes_copies_of_its_database_and_nothing_else()
    {
        await StartAsync("ours", "ours", "ours");
        await RequiredAsync(3);
        var leader = await _cluster.LeaderAsync();
        var (stranger, copy) = (await WaitingAsync(4, "another"), await WaitingAsync(5, "ours"));

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => leader.Node.AddMemberAsync(stranger.Address, TestCluster.Limit));
        await leader.Node.AddMemberAsync(copy.Address, TestCluster.Limit);

        Assert.Contains(MemberKey.NotProved, error.Detail, StringComparison.Ordinal);
        Assert.Contains("pg_basebackup", error.Hint, StringComparison.Ordinal);
        await RequiredAsync(4);
        foreach (var member in _cluster.Nodes.Where(n => n != stranger))
        {
            await IsRefusedAsync(member);
        }
    }

    [Theory]
    [InlineData(null)]
    [InlineData("another")]
    public async Task A_member_without_the_key_is_served_and_named_until_it_has_it(string? database)
    {
        await StartAsync("ours", "ours", database);
        await _cluster.PutAsync("k", "v");
        await _cluster.AgreeAsync();
        await _cluster.UntilAsync(
            () => _cluster.Nodes.Take(2).All(n => n.Node.GetFacts().OpenPort is { Awaited: [3] }),
            "node 3 is awaited");
        Assert.Empty(_cluster.Said(Required));

        await RestartAsync(_cluster[3], "ours");

        await RequiredAsync(3);
    }

    [Fact]
    public async Task A_cluster_that_was_managed_before_begins_at_a_reload_and_ends_at_one()
    {
        await StartAsync(null, null, null);
        foreach (var node in _cluster.Nodes)
        {
            await File.WriteAllTextAsync(
                Path.Combine(node.DataDirectory, Record), "{}", TestCluster.Limit);
            await RestartAsync(node, "ours");
        }

        await _cluster.PutAsync("k", "v");

        // The leader has its connections already, and would not ask for the proof again.
        var first = await _cluster.LeaderAsync();
        Assert.Empty(first.Node.GetFacts().OpenPort!.Awaited);
        await using var before = first.CallAs((first.Address.NodeId % 3) + 1);
        await AskAsync(before);

        // One after the other: those that require it work with those that do not.
        foreach (var node in _cluster.Nodes)
        {
            node.Node.Reload(_cluster.Runtime with { KeyMode = KeyMode.On });
            await RequiredAsync(node.Address.NodeId);
            await _cluster.PutAsync("k", $"{node.Address.NodeId}");
            await _cluster.AgreeAsync();
        }

        await Assert.ThrowsAsync<PeerUnavailableException>(() => AskAsync(before));
        first.Node.Reload(_cluster.Runtime with { KeyMode = KeyMode.Off });
        await AskAsync(before);
        Assert.NotNull(first.Node.GetFacts().OpenPort);
    }

    [Fact]
    public async Task A_member_that_restarts_alone_with_another_database_requires_and_has_the_key()
    {
        await StartAsync("ours", "ours", "ours");
        await RequiredAsync(3);
        await _cluster.UntilAsync(
            () => _cluster.Nodes.All(n => File.Exists(n.Database!.MarkFile)), "all have saved it");
        await Task.WhenAll(_cluster.Nodes.Select(n => n.StopAsync()));

        await RestartAsync(_cluster[3], "made anew");
        await IsRefusedAsync(_cluster[3]);

        await _cluster[1].StartAsync(TestCluster.Limit);
        await _cluster.PutAsync("k", "v");
    }

    [Fact]
    public async Task A_copy_of_a_marked_database_requires_the_key_while_it_waits_to_be_added()
    {
        await File.WriteAllTextAsync(_marks["1"], "", TestCluster.Limit);

        await IsRefusedAsync(await WaitingAsync(1, "ours"));

        // Its cluster may not require the key.
        await using var invitation = FakePeer.Call((await WaitingAsync(2, "ours")).Address, 3);
        Assert.True(await FakePeer.InviteAsync(invitation));
    }

    [Fact]
    public async Task A_cluster_that_manages_no_database_requires_nothing()
    {
        _cluster.Runtime = TestCluster.DefaultRuntime;
        await StartAsync("ours", "ours", "ours");

        await using var channel = _cluster[1].CallAs(2);
        await AskAsync(channel);
        Assert.Null(_cluster[1].Node.GetFacts().OpenPort);
    }

    [Fact]
    public async Task A_proof_of_the_key_that_is_sent_back_is_refused()
    {
        await StartAsync("ours");
        await RequiredAsync(1);
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync("127.0.0.1", _cluster[1].Address.Port, TestCluster.Limit);
        await using var frames = new FrameStream(FrameStream.Over(socket), new NodeMeters());
        var hello = new FrameWriter();
        (FakePeer.HelloOf(2, 1, incarnation: 0) with { Challenge = new byte[32] }).Write(hello);

        var challenged = new BodyReader((await ExchangeAsync(frames, hello))[1..]);
        challenged.Bytes();
        var answer = new BodyReader(
            await ExchangeAsync(frames, new FrameWriter().Raw(challenged.Rest.Span)));

        Assert.Equal(1, answer.Byte());
        Assert.Contains(MemberKey.NotProved, answer.Text(), StringComparison.Ordinal);
        Assert.True(answer.Rest.IsEmpty);
    }

    [Fact]
    public async Task A_damaged_key_file_is_refused_by_name()
    {
        await StartAsync("ours");
        await _cluster.UntilAsync(() => File.Exists(_marks["1"]), "it is saved");
        await _cluster[1].StopAsync();
        string path = Path.Combine(_cluster[1].DataDirectory, MemberKeyFile.Name);
        byte[] content = await File.ReadAllBytesAsync(path, TestCluster.Limit);
        content[8] = 0;
        await File.WriteAllBytesAsync(path, content, TestCluster.Limit);

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => _cluster[1].StartAsync(TestCluster.Limit));

        Assert.Contains(path, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_forwarded_request_comes_with_the_node_id_of_its_connection()
    {
        await StartAsync("ours", "ours", "ours");
        var (leader, followers) = await _cluster.RolesAsync();
        leader.Node.ForwardHandler = (sender, _, _) => new(new[] { (byte)sender });

        foreach (var follower in followers)
        {
            var answer = await follower.Node.ForwardToLeaderAsync(new byte[1], TestCluster.Limit);
            Assert.Equal(follower.Address.NodeId, answer.Span[0]);
        }
    }

    private static async Task<ReadOnlyMemory<byte>> ExchangeAsync(
        FrameStream frames, FrameWriter frame)
    {
        await frames.WriteAsync(frame.Finish(MessageType.Hello, 0), TestCluster.Limit);
        return (await frames.ReadAsync(Hello.MaxBytes, TestCluster.Limit))!.Value.Body;
    }

    private static async Task AskAsync(PeerChannel channel) =>
        await channel.CallAsync(MessageType.Report, new FrameWriter(), Patience, TestCluster.Limit);

    private static async Task IsRefusedAsync(TestNode node)
    {
        await using var channel = node.CallAs(9);
        var error = await Assert.ThrowsAsync<PeerUnavailableException>(() => AskAsync(channel));
        Assert.True(error.IsRefusal);
        Assert.Contains(MemberKey.NotProved, error.Message, StringComparison.Ordinal);
    }

    private Task RequiredAsync(int nodes) => _cluster.UntilAsync(
        () => _cluster.Said(Required).Count == nodes, $"{nodes} nodes require the key");

    private void Give(TestNode node, string? database) => node.Database = database is null
        ? null
        : new SharedDatabase(
            Encoding.ASCII.GetBytes(database), _marks[$"{node.Address.NodeId}"], Record);

    private Task StartAsync(params string?[] databases)
    {
        for (int i = 0; i < databases.Length; i++)
        {
            Give(_cluster.Add(i + 1), databases[i]);
        }

        return _cluster.StartAllAsync();
    }

    private async Task RestartAsync(TestNode node, string database)
    {
        await node.StopAsync();
        Give(node, database);
        await node.StartAsync(TestCluster.Limit);
    }

    private async Task<TestNode> WaitingAsync(int nodeId, string database)
    {
        var node = _cluster.Add(nodeId);
        node.InitialCluster = [];
        await RestartAsync(node, database);
        return node;
    }
}

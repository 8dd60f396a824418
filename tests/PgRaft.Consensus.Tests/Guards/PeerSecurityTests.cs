// Hazard 12: who may go on after a connection to the port was made. Over real sockets, with both
// ends as a node has them.
using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Consensus.Transport.Security;
using PgRaft.Core;
using PgRaft.Harness;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class PeerSecurityTests : IDisposable
{
    private const string Secret = "0123456789abcdef";
    private const int ManyBytes = 5 * 1024 * 1024;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);
    private static readonly MemberAddress Self = new(1, "127.0.0.1", 7001);
    private readonly TemporaryDirectory _directory = new();
    private readonly Certificates _certificates;

    public PeerSecurityTests()
    {
        _certificates = new Certificates(_directory.Path);
    }

    public void Dispose()
    {
        _certificates.Dispose();
        _directory.Dispose();
    }

    [Fact]
    public async Task Who_knows_the_secret_is_served() =>
        await IsServedAsync(WithSecret(Secret), WithSecret($"{Secret}\n"));

    [Theory]
    [InlineData("another secret of 26 bytes", "it has another cluster secret")]
    [InlineData(null, "is pgraft.auth_enabled on there?")]
    public async Task A_member_does_not_speak_to_who_does_not_prove_the_secret(
        string? theirs, string reason) => await IsRefusedAsync(
        WithSecret(Secret), theirs is null ? null : WithSecret(theirs), reason);

    [Fact]
    public async Task Who_offers_no_proof_is_refused_and_told_why() =>
        await IsRefusedAsync(null, WithSecret(Secret), "is pgraft.auth_enabled on here?");

    // Whoever has no secret of his own has only what the member says to send back.
    [Fact]
    public async Task What_a_member_has_said_itself_is_no_proof()
    {
        bool isServed = false;
        await using var peer = await FakePeer.StartAsync(
            (_, _, _) =>
            {
                isServed = true;
                return ValueTask.CompletedTask;
            },
            security: WithSecret(Secret));
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync("127.0.0.1", peer.Address.Port, TestCluster.Limit);
        using var stream = new NetworkStream(socket);
        byte[] said = new byte[64];
        await stream.WriteAsync((byte[])[.. "PGRAFTAU"u8, .. said[..32]], TestCluster.Limit);
        await stream.ReadExactlyAsync(said, TestCluster.Limit);

        await stream.WriteAsync(said.AsMemory(32), TestCluster.Limit);
        var hello = new FrameWriter();
        FakePeer.HelloOf(1, peer.Address.NodeId).Write(hello);
        await stream.WriteAsync(hello.Finish(MessageType.Hello, 0), TestCluster.Limit);

        Assert.Equal(0, await EndOfAsync(stream));
        Assert.False(isServed);
    }

    // Who has got the address of a dead member passes the challenge on to a live one.
    [Fact]
    public async Task A_proof_is_of_the_node_that_was_called()
    {
        await using var live = await FakePeer.StartAsync(Echo, 3, security: WithSecret(Secret));
        await using var dead = new Peer(
            live.Address with { NodeId = 2 }, kind => FakePeer.HelloOf(1, 3) with { Kind = kind },
            new PeerContact(TimeProvider.System, Patience), NullLogger.Instance,
            security: WithSecret(Secret));

        var error = await Assert.ThrowsAsync<PeerUnavailableException>(
            () => dead.Client.CallAsync(
                MessageType.Forward, new FrameWriter(), Patience, TestCluster.Limit));

        Assert.Contains("or another node_id", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("")]
    [InlineData("15 bytes, short")]
    [InlineData("15 bytes, short                        \n")]
    public void A_secret_that_could_be_guessed_is_refused(string secret)
    {
        var error = Assert.Throws<PgraftException>(() => WithSecret(secret));
        Assert.Equal(StatusCode.BadArgument, error.Code);
        Assert.Contains("openssl rand", error.Hint, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Members_with_certificates_of_one_authority_are_served() =>
        await IsServedAsync(WithTls("one"), WithTls("two"));

    [Fact]
    public async Task A_strangers_certificate_is_refused_at_either_end()
    {
        using var others = new Certificates(_directory.Path, "another authority");
        var (certificate, key) = others.Issue("stranger");
        var stranger = PeerSecurity.Load(
            null, new TlsFiles(certificate, key, _certificates.AuthorityFile), Self);
        await IsRefusedAsync(WithTls("member"), stranger, "TLS: ");
        await IsRefusedAsync(stranger, WithTls("member"), "");
    }

    [Fact]
    public async Task A_certificate_for_another_address_is_refused() =>
        await IsRefusedAsync(
            WithTls("caller"), WithTls("elsewhere", address: "127.0.0.2"), "TLS: ");

    [Fact]
    public async Task A_certificate_that_is_over_is_refused() =>
        await IsRefusedAsync(WithTls("caller"), WithTls("old", expired: true), "TLS: ");

    [Fact]
    public async Task Tls_at_one_end_only_is_refused()
    {
        await IsRefusedAsync(WithTls("caller"), null, "Is pgraft.tls_enabled on at both ends?");
        await IsRefusedAsync(null, WithTls("called"), "see its log for the reason");
    }

    [Fact]
    public async Task A_new_certificate_is_shown_to_who_connects_after_a_reload()
    {
        var called = WithTls("called", address: "127.0.0.2");
        await IsRefusedAsync(WithTls("caller"), called, "TLS: ");

        // Half replaced, it is the one before that counts.
        File.WriteAllText(_directory["called.crt"], "no certificate");
        called.Reload(Files("called"), NullLogger.Instance);
        await IsRefusedAsync(WithTls("caller"), called, "TLS: ");

        called.Reload(new TlsFiles("", "", ""), NullLogger.Instance);
        await IsRefusedAsync(WithTls("caller"), called, "TLS: ");

        _certificates.Issue("called");
        called.Reload(Files("called"), NullLogger.Instance);
        await IsServedAsync(WithTls("caller"), called);
    }

    [Fact]
    public async Task A_cluster_with_both_elects_replicates_and_grows()
    {
        File.WriteAllText(_directory["secret"], Secret);
        _certificates.Issue("member");
        await using var cluster = new TestCluster { SecretFile = _directory["secret"] };
        cluster.Runtime = cluster.Runtime with { Tls = Files("member") };
        cluster.AddMany(3);
        await cluster.StartAllAsync();
        await cluster.PutAsync("k", "v");

        cluster.Add(4).InitialCluster = [];
        await cluster[4].StartAsync(TestCluster.Limit);
        var leader = await cluster.LeaderAsync();
        await leader.Node.AddMemberAsync(cluster[4].Address, TestCluster.Limit);
        await leader.StopAsync();
        await cluster.LeaderAsync(otherThan: leader);
        await cluster.PutAsync("k", "w");
        await cluster.AgreeAsync();
    }

    private static async Task IsServedAsync(PeerSecurity caller, PeerSecurity called)
    {
        await using var peer = await FakePeer.StartAsync(Echo, security: called);
        await using var dialled = peer.Dial(caller);
        var answer = await dialled.Client.CallAsync(
            MessageType.Forward, new FrameWriter().Raw(new byte[ManyBytes]), Patience,
            TestCluster.Limit);
        Assert.Equal(ManyBytes, answer.Length);
    }

    private static async Task IsRefusedAsync(
        PeerSecurity? caller, PeerSecurity? called, string reason)
    {
        await using var peer = await FakePeer.StartAsync(Echo, security: called);
        await using var dialled = peer.Dial(caller);
        var error = await Assert.ThrowsAsync<PeerUnavailableException>(
            () => dialled.Client.CallAsync(
                MessageType.Forward, new FrameWriter(), Patience, TestCluster.Limit));
        Assert.False(error.RequestLeft);
        Assert.Contains(reason, error.Message, StringComparison.Ordinal);
    }

    private static ValueTask Echo(Frame request, FrameWriter answer, CancellationToken token)
    {
        answer.Raw(request.Body.Span);
        return ValueTask.CompletedTask;
    }

    // A reset is as good an end as any.
    private static async Task<int> EndOfAsync(NetworkStream stream)
    {
        try
        {
            return await stream.ReadAsync(new byte[1], TestCluster.Limit);
        }
        catch (IOException)
        {
            return 0;
        }
    }

    private PeerSecurity WithSecret(string secret)
    {
        string path = _directory[$"secret-{Guid.NewGuid()}"];
        File.WriteAllText(path, secret, Encoding.ASCII);
        return PeerSecurity.Load(path, null, Self);
    }

    private PeerSecurity WithTls(string name, string address = "127.0.0.1", bool expired = false)
    {
        _certificates.Issue(name, address, expired);
        return PeerSecurity.Load(null, Files(name), Self);
    }

    private TlsFiles Files(string name) => new(
        _directory[$"{name}.crt"], _directory[$"{name}.key"], _certificates.AuthorityFile);
}

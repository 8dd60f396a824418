// Members switch the secret or TLS on one after the other, and keep reaching each other meanwhile.
using System.Text;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Consensus.Transport.Security;
using PgRaft.Harness;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class PreviousSecurityTests : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);
    private static readonly MemberAddress Self = new(1, "127.0.0.1", 7001);
    private readonly TemporaryDirectory _directory = new();
    private readonly Certificates _certificates;
    private readonly TlsFiles _tls;

    public PreviousSecurityTests()
    {
        _certificates = new Certificates(_directory.Path);
        var (certificate, key) = _certificates.Issue("member", "127.0.0.1");
        _tls = new(certificate, key, _certificates.AuthorityFile);
        File.WriteAllText(_directory["secret"], "0123456789abcdef");
    }

    public void Dispose()
    {
        _certificates.Dispose();
        _directory.Dispose();
    }

    [Theory]
    [InlineData(PreviousSecurity.MemberKey, true, true)]
    [InlineData(PreviousSecurity.MemberKey, true, false)]
    [InlineData(PreviousSecurity.MemberKey, false, true)]
    [InlineData(PreviousSecurity.Secret, true, true)]
    [InlineData(PreviousSecurity.Tls, true, true)]
    public async Task A_member_in_between_works_with_those_before_and_after_it(
        PreviousSecurity previous, bool hasSecret, bool hasTls)
    {
        var before = Load(previous == PreviousSecurity.Secret, previous == PreviousSecurity.Tls);
        var (between, after) = (Load(hasSecret, hasTls), Load(hasSecret, hasTls));
        between.AlsoAccept(previous, () => PeerSecurity.None);

        foreach (var other in (PeerSecurity[])[before, between, after])
        {
            await CallAsync(between, other);
            await CallAsync(other, between);
        }

        await Assert.ThrowsAsync<PeerUnavailableException>(() => CallAsync(before, after));
    }

    [Theory]
    [InlineData(PreviousSecurity.Secret)]
    [InlineData(PreviousSecurity.Tls)]
    public async Task What_was_required_before_is_still_required(PreviousSecurity previous)
    {
        var between = Load(hasSecret: true, hasTls: true);
        between.AlsoAccept(previous, () => PeerSecurity.None);

        await Assert.ThrowsAsync<PeerUnavailableException>(
            () => CallAsync(PeerSecurity.None, between));
        await Assert.ThrowsAsync<PeerUnavailableException>(
            () => CallAsync(between, PeerSecurity.None));
    }

    [Fact]
    public async Task The_end_of_the_change_also_ends_open_connections_of_the_previous_kind()
    {
        var between = Load(hasSecret: true, hasTls: true);
        between.AlsoAccept(PreviousSecurity.MemberKey, () => PeerSecurity.None);
        await using var peer = await FakePeer.StartAsync((_, _, _) => default, security: between);
        await using var old = peer.Dial(PeerSecurity.None);
        await using var secured = peer.Dial(Load(hasSecret: true, hasTls: true));
        await AskAsync(old.Client);
        await AskAsync(secured.Client);

        between.AlsoAccept(PreviousSecurity.Off, () => PeerSecurity.None);

        await Assert.ThrowsAsync<PeerUnavailableException>(() => AskAsync(old.Client));
        await AskAsync(secured.Client);
    }

    [Fact]
    public async Task The_member_key_is_still_required_of_those_without_the_new_layer()
    {
        await using var cluster = new TestCluster
        {
            SecretFile = _directory["secret"],
            Runtime = TestCluster.DefaultRuntime with
            {
                KeyMode = KeyMode.On,
                PreviousSecurity = PreviousSecurity.MemberKey,
            },
        };
        var node = cluster.Add(1);
        node.Database = new(Encoding.ASCII.GetBytes("ours"), _directory["mark"], "database");
        await cluster.StartAllAsync();

        await using var stranger = node.CallAs(9);
        var error = await Assert.ThrowsAsync<PeerUnavailableException>(() => AskAsync(stranger));

        Assert.Contains(MemberKey.NotProved, error.Message, StringComparison.Ordinal);
    }

    private static async Task CallAsync(PeerSecurity caller, PeerSecurity called)
    {
        await using var peer = await FakePeer.StartAsync((_, _, _) => default, security: called);
        await using var dialled = peer.Dial(caller);
        await AskAsync(dialled.Client);
    }

    private static async Task AskAsync(PeerChannel channel) => await channel.CallAsync(
        MessageType.Forward, new FrameWriter(), Patience, TestCluster.Limit);

    private PeerSecurity Load(bool hasSecret, bool hasTls) =>
        PeerSecurity.Load(hasSecret ? _directory["secret"] : null, hasTls ? _tls : null, Self);
}

// A leader that has no descriptor or no memory left to read what a member lacks: nothing is
// damaged, and the next attempt may find some. The member gets heartbeats until then, and the
// leader leads on.
//
// Threading: one leader a test. Failure: the deadline of a wait.
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class DescriptorShortageTests
{
    private const int NoDescriptor = 24;
    private const int CannotBeRead = 305;

    [Theory]
    [InlineData(12)]
    [InlineData(23)]
    [InlineData(NoDescriptor)]
    public async Task A_member_gets_heartbeats_until_what_it_lacks_can_be_read(int errno)
    {
        await using var fixture = await ThreeSegmentsAsync();
        await using var member = new FakeFollower();
        string[] segments = SegmentsOf(fixture);
        fixture.Gate.ErrnoOf = path => segments.Contains(path) ? errno : 0;

        await fixture.LeadAsync(2, await member.StartAsync(fixture));
        await TestCluster.UntilAsync(
            () => member.Requests.Count(r => r is { Index: 0, Entries: 0 }) > 2);
        Assert.Equal(0, member.LastIndex);
        Assert.Contains(2, fixture.Acknowledged);
        Assert.Equal(member.NodeId, fixture.Unread.First());

        fixture.Gate.ErrnoOf = _ => 0;
        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == 4);
        Assert.Equal([1L, 2, 3, 4], member.Taken.Select(r => r.Index));
        Assert.Empty(fixture.Endings);
    }

    [Fact]
    public async Task What_could_be_read_is_sent()
    {
        await using var fixture = await ThreeSegmentsAsync();
        await using var member = new FakeFollower();
        string second = SegmentsOf(fixture)[^2];
        fixture.Gate.ErrnoOf = path => path == second ? NoDescriptor : 0;

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        await TestCluster.UntilAsync(
            () => member.Requests.Count(r => r is { Index: 1, Entries: 0 }) > 2);
        Assert.Equal([1L], member.Taken.Select(r => r.Index));
    }

    [Fact]
    public async Task A_snapshot_that_cannot_be_opened_for_now_is_sent_later()
    {
        await using var fixture = new LogFixture();
        await using var member = new FakeFollower();
        await fixture.BeginAfterSnapshotAsync(1);
        fixture.SnapshotGate.ErrnoOf = _ => NoDescriptor;

        await fixture.LeadAsync(2, await member.StartAsync(fixture));
        await TestCluster.UntilAsync(() => member.Count(MessageType.Append) > 3);
        Assert.Equal([member.NodeId], fixture.Unread);
        Assert.Equal(0, member.Count(MessageType.SnapshotBegin));

        fixture.SnapshotGate.ErrnoOf = _ => 0;
        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == 2);
    }

    [Fact]
    public async Task The_leader_leads_on_and_the_member_has_everything_once_it_can_be_read()
    {
        const int Large = 1024 * 1024;
        await using var cluster = new TestCluster();
        cluster.AddMany(3);
        var disks = cluster.Nodes.ToDictionary(n => n, _ => new GatedIo());
        foreach (var (node, disk) in disks)
        {
            node.Io = disk;
        }

        await cluster.StartAllAsync();
        var (leader, followers) = await cluster.RolesAsync();
        await followers[0].StopAsync();
        for (int i = 0; i < 2 + (LogOptions.DefaultCacheBytes / Large); i++)
        {
            await leader.PutAsync($"large{i}", new string('v', Large), TestCluster.Limit);
        }

        // Begins a segment: those that follow need none.
        await leader.PutAsync("small", "", TestCluster.Limit);
        long term = leader.Node.Status.Term;
        disks[leader].ErrnoOf = path =>
            path.EndsWith(".log", StringComparison.Ordinal) ? NoDescriptor : 0;
        await followers[0].StartAsync(TestCluster.Limit);

        await cluster.UntilAsync(
            () => leader.Node.Failure.IsCompleted || cluster.Said(CannotBeRead).Count > 0,
            "the leader to say that it cannot read its log");
        await cluster.NeverAsync(() => leader.Node.Failure.IsCompleted, "The leader has ended");
        await leader.PutAsync("meanwhile", "", TestCluster.Limit);
        Assert.Equal((term, NodeRole.Leader), (leader.Node.Status.Term, leader.Node.Status.Role));
        Assert.Contains(
            $"node {followers[0].Address.NodeId} ", Assert.Single(cluster.Said(CannotBeRead)),
            StringComparison.Ordinal);
        Assert.Null(followers[0].Get("small"));

        disks[leader].ErrnoOf = _ => 0;
        await cluster.AgreeAsync();
        Assert.NotNull(followers[0].Get("meanwhile"));
        Assert.Equal(term, leader.Node.Status.Term);
    }

    // Each entry fills the cache, and has a segment of its own.
    private static async Task<LogFixture> ThreeSegmentsAsync()
    {
        var fixture = new LogFixture(segmentBytes: 64 * 1024) { ElectionTimeoutMs = 10_000 };
        fixture.Log.ObserveTerm(1);
        for (long index = 1; index <= 3; index++)
        {
            await fixture.ReceiveAsync(new LogRecord(
                index, 1, EntryKind.Command, new byte[LogOptions.DefaultCacheBytes]));
        }

        return fixture;
    }

    // The one that a log begins with is empty.
    private static string[] SegmentsOf(LogFixture fixture) =>
    [
        .. Directory.GetFiles(Path.Combine(fixture.Location, "log"), "segment-0*").Order(),
    ];
}

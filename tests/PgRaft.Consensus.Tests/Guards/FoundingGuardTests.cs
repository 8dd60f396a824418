// Two foundings never mix in one node: entries are told apart by index and term alone, which begin
// anew with each founding. A node that is being added belongs to none yet.
using System.Buffers.Binary;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class FoundingGuardTests
{
    private const long Another = FakePeer.Founding + 1;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(20);

    [Fact]
    public async Task Who_has_entries_of_one_founding_is_not_added_by_another()
    {
        await using var invited = await InvitedAsync();
        var (cluster, leader, other) = invited;
        await leader.AppendAsync(4, 0, 0, LogFixture.Record(1, 4));

        Assert.False(await FakePeer.InviteAsync(other, term: 5, lastIndex: 20));
        await RefusesAsync(cluster[1], other);
        await cluster[1].StopAsync();
        await cluster[1].StartAsync(TestCluster.Limit);
        Assert.False(await FakePeer.InviteAsync(other, term: 5, lastIndex: 20));
        await RefusesAsync(cluster[1], other);

        Assert.True(await FakePeer.InviteAsync(leader, term: 6, lastIndex: 10));
        await leader.AppendAsync(6, 1, 4, LogFixture.Record(2, 6));
    }

    [Fact]
    public async Task Who_has_none_yet_takes_them_from_who_asked_last()
    {
        await using var invited = await InvitedAsync();
        var (cluster, leader, other) = invited;
        await RefusesAsync(cluster[1], other);

        // Its log is shorter, which says nothing.
        Assert.True(await FakePeer.InviteAsync(other, term: 5, lastIndex: 3));
        await RefusesAsync(cluster[1], leader);
        await other.AppendAsync(5, 0, 0, LogFixture.Record(1, 5));
        Assert.Equal(1, cluster[1].Node.Status.LastIndex);
    }

    // What is on its way when another founding asks is not taken either.
    [Fact]
    public async Task What_waits_for_its_turn_is_judged_by_what_was_said_before_it()
    {
        using var disk = new GatedIo();
        await using var cluster = new TestCluster();
        cluster.Add(1).Io = disk;
        await cluster[1].StartAsync(TestCluster.Limit);
        await using var leader = FakePeer.Call(cluster[1].Address, 2);
        await using var other = FakePeer.Call(cluster[1].Address, 3, incarnation: Another);
        Assert.True(await FakePeer.InviteAsync(leader, term: 4, lastIndex: 10));
        disk.Close();
        var invitation = FakePeer.InviteAsync(other, term: 5, lastIndex: 3);
        await disk.SyncWaits.WaitAsync(TestCluster.Limit);
        long messages = cluster[1].Node.Status.MessagesProcessed;

        var append = leader.AppendAsync(5, 0, 0, LogFixture.Record(1, 4));
        await cluster.UntilAsync(
            () => cluster[1].Node.Status.MessagesProcessed > messages, "the append");
        disk.Open();

        Assert.True(await invitation);
        await Assert.ThrowsAsync<PeerUnavailableException>(() => append);
        Assert.Equal(0, cluster[1].Node.Status.LastIndex);
    }

    // Of another cluster with the same name, from which it had not been heard before.
    [Fact]
    public async Task A_removal_from_another_cluster_is_nothing_to_a_node_that_is_founded()
    {
        using var disk = new GatedIo();
        await using var cluster = new TestCluster();
        cluster.Add(1).Io = disk;
        await cluster[1].StartAsync(TestCluster.Limit);
        await using var other = FakePeer.Call(cluster[1].Address, 3, incarnation: Another);
        disk.Close();
        var founding = cluster[1].Node.BootstrapAsync(TestCluster.Limit);
        await disk.SyncWaits.WaitAsync(TestCluster.Limit);
        long messages = cluster[1].Node.Status.MessagesProcessed;

        var removal = other.CallAsync(
            MessageType.Removed, new FrameWriter().Int64(100), Patience,
            TestCluster.Limit);
        await cluster.UntilAsync(
            () => cluster[1].Node.Status.MessagesProcessed > messages, "the message");
        disk.Open();

        await founding;
        await Assert.ThrowsAsync<PeerUnavailableException>(() => removal);
        Assert.Equal(0, cluster[1].Node.Status.RemovedIndex);
        Assert.Equal(NodeRole.Leader, cluster[1].Node.Status.Role);
    }

    // A leader that could not add it had told what it had committed.
    [Fact]
    public async Task What_another_cluster_has_committed_is_forgotten_by_a_founding()
    {
        await using var cluster = await TestCluster.BlankNodeAsync();
        await using (var leader = FakePeer.Call(cluster[1].Address, 2))
        {
            Assert.True(await FakePeer.InviteAsync(leader, term: 4, lastIndex: 5000));
            var request = new FrameWriter().Int64(4).Int64(5000).Int64(4).Int64(5000).Int32(0);
            await leader.CallAsync(
                MessageType.Append, request, Patience, TestCluster.Limit);
            Assert.Equal(5000, cluster[1].Node.Status.KnownCommitIndex);
        }

        await cluster[1].Node.BootstrapAsync(TestCluster.Limit);

        var status = cluster[1].Node.Status;
        Assert.Equal(status.CommitIndex, status.KnownCommitIndex);
    }

    // A node that went on alone is a million terms ahead.
    [Fact]
    public async Task Who_is_refused_for_its_founding_leaves_the_term_as_it_is()
    {
        await using var cluster = await TestCluster.BlankNodeAsync();
        await using var leader = FakePeer.Call(cluster[1].Address, 2);
        await using var other = FakePeer.Call(cluster[1].Address, 3, incarnation: Another);
        Assert.True(await FakePeer.InviteAsync(leader, term: 4, lastIndex: 10));
        await leader.AppendAsync(4, 0, 0, LogFixture.Record(1, 4));

        Assert.False(await FakePeer.InviteAsync(other, term: 1_000_004, lastIndex: 20));

        Assert.Equal(4, cluster[1].Node.Status.Term);
        await leader.AppendAsync(4, 1, 4, LogFixture.Record(2, 4));
    }

    [Fact]
    public async Task An_addition_that_broke_off_is_not_gone_on_with_by_another_founding()
    {
        await using var cluster = new TestCluster();
        var founder = cluster.Add(1);
        var joiner = cluster.Add(2);
        await joiner.StartAsync(TestCluster.Limit);
        await FoundAndFillAsync(founder, 300);
        cluster.Runtime = cluster.Runtime with { BatchSizeEntries = 1 };
        founder.Node.Reload(cluster.Runtime);
        using var cancel = new CancellationTokenSource();
        await Assert.ThrowsAsync<PgraftException>(() => founder.Node.AddMemberAsync(
            joiner.Address, new Halfway(50, cancel), cancel.Token));
        Assert.InRange(joiner.Node.Status.LastIndex, 50, 299);

        await founder.StopAsync();
        founder.Wipe();
        await FoundAndFillAsync(founder, 400);
        var error = await Assert.ThrowsAsync<PgraftException>(
            () => founder.Node.AddMemberAsync(joiner.Address, null, TestCluster.Limit));
        Assert.Equal(StatusCode.WrongState, error.Code);
        Assert.Contains("empty that directory", error.Hint, StringComparison.Ordinal);

        await joiner.StopAsync();
        joiner.Wipe();
        await joiner.StartAsync(TestCluster.Limit);
        await founder.Node.AddMemberAsync(joiner.Address, null, TestCluster.Limit);
        await cluster.AgreeAsync();
    }

    // Whoever removed it may be asked to add it again, and give up.
    [Fact]
    public async Task An_addition_that_broke_off_leaves_a_removed_node_removed()
    {
        await using var cluster = await TestCluster.FoundAsync(3, electionTimeout: 2000);
        var (leader, followers) = await cluster.RolesAsync();
        var gone = followers[0];
        await leader.Node.RemoveMemberAsync(gone.Address.NodeId, TestCluster.Limit);
        await cluster.UntilAsync(() => gone.Node.Status.RemovedIndex > 0, "it to be told");
        await using (var again = FakePeer.Call(
            gone.Address, leader.Address.NodeId, incarnation: leader.Node.ClusterIncarnation))
        {
            Assert.True(await FakePeer.InviteAsync(
                again, leader.Node.Status.Term, leader.Node.Status.LastIndex));
        }

        JudgeRemoved();
        await gone.StopAsync();
        await gone.StartAsync(TestCluster.Limit);
        JudgeRemoved();

        await leader.Node.AddMemberAsync(gone.Address, null, TestCluster.Limit);
        await cluster.AgreeAsync();
        Assert.Equal(0, gone.Node.Status.RemovedIndex);
        Assert.Contains(gone.Address, gone.Node.GetMembers().Select(m => m.Address));

        void JudgeRemoved()
        {
            Assert.True(gone.Node.Status.RemovedIndex > 0);
            Assert.DoesNotContain(gone.Address, gone.Node.GetMembers().Select(m => m.Address));
        }
    }

    // It asks nobody.
    [Fact]
    public async Task A_removed_node_does_not_say_who_is_alive()
    {
        await using var cluster = await TestCluster.FoundAsync(3, electionTimeout: 2000);
        var (leader, followers) = await cluster.RolesAsync();
        var gone = followers[0];
        await leader.Node.RemoveMemberAsync(gone.Address.NodeId, TestCluster.Limit);

        await cluster.UntilAsync(
            () => gone.Node.Status.RemovedIndex > 0
                && gone.Node.GetMembers() is { Count: 2 } members
                && members.All(m => m.IsActive is null),
            "it to know of nobody whether they are alive");
        Assert.All(
            gone.Node.GetFacts().Peers,
            p => Assert.Contains(p.Address, leader.Node.GetMembers().Select(m => m.Address)));
    }

    // As it was written before the founding was part of it.
    [Theory]
    [InlineData(1, 0)]
    [InlineData(2, 9)]
    public async Task A_shorter_notice_is_read(byte kind, long removedIndex)
    {
        await using var cluster = await TestCluster.BlankNodeAsync();
        await cluster[1].StopAsync();
        byte[] content = [.. "PGRAFTMB"u8, kind, .. new byte[12]];
        BinaryPrimitives.WriteInt64LittleEndian(content.AsSpan(9), 9);
        BinaryPrimitives.WriteUInt32LittleEndian(
            content.AsSpan(17), Crc32C.Of(content.AsSpan(0, 17)));
        await File.WriteAllBytesAsync(
            Path.Combine(cluster[1].DataDirectory, "membership"), content, TestCluster.Limit);

        await cluster[1].StartAsync(TestCluster.Limit);
        Assert.Equal(removedIndex, cluster[1].Node.Status.RemovedIndex);
    }

    private static async Task<Invited> InvitedAsync()
    {
        var cluster = await TestCluster.BlankNodeAsync();
        var leader = FakePeer.Call(cluster[1].Address, 2);
        var other = FakePeer.Call(cluster[1].Address, 3, incarnation: Another);
        Assert.True(await FakePeer.InviteAsync(leader, term: 4, lastIndex: 10));
        return new Invited(cluster, leader, other);
    }

    private static async Task FoundAndFillAsync(TestNode founder, int entries)
    {
        await founder.StartAsync(TestCluster.Limit);
        await founder.Node.BootstrapAsync(TestCluster.Limit);
        for (int i = 0; i < entries; i++)
        {
            await founder.PutAsync($"k{i}", $"of {entries}", TestCluster.Limit);
        }
    }

    private static async Task RefusesAsync(TestNode node, PeerChannel other)
    {
        var before = node.Node.Status;
        await Assert.ThrowsAsync<PeerUnavailableException>(
            () => other.AppendAsync(9, 0, 0, LogFixture.Record(1, 9)));
        await Assert.ThrowsAsync<PeerUnavailableException>(() => other.VoteAsync(9));
        Assert.Equal(
            (before.Term, before.LastIndex), (node.Node.Status.Term, node.Node.Status.LastIndex));
    }

    /// <summary>A node that one founding's leader has invited, and another's leader.</summary>
    private sealed record Invited(TestCluster Cluster, PeerChannel Leader, PeerChannel Other)
        : IAsyncDisposable
    {
        public async ValueTask DisposeAsync()
        {
            await Other.DisposeAsync();
            await Leader.DisposeAsync();
            await Cluster.DisposeAsync();
        }
    }

    private sealed class Halfway(long index, CancellationTokenSource enough)
        : IProgress<JoinProgress>
    {
        public void Report(JoinProgress value)
        {
            if (value.MatchIndex > index)
            {
                enough.Cancel();
            }
        }
    }
}

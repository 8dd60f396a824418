// Nothing that a leader replicates waits for a heartbeat: the next one comes after a minute, when
// every limit of these tests has passed.
// Threading: one cluster a test. Failure: a wait that is not met names what was waited for.
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Tests.Cluster;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class PromptReplicationTests
{
    [Theory]
    [InlineData(3, 1, 100)]
    [InlineData(3, 3, 100)]
    [InlineData(3, 30, 30)]
    [InlineData(1, 30, 100)]
    public async Task A_write_waits_for_no_heartbeat(int members, int writers, int times)
    {
        await using var cluster = await WithoutHeartbeatsAsync(members);
        var leader = cluster[1];

        await Task.WhenAll(Enumerable.Range(0, writers).Select(async writer =>
        {
            for (int i = 0; i < times; i++)
            {
                await leader.PutAsync($"k{writer}", $"{i}", TestCluster.Limit);
            }
        }));

        Assert.Equal($"{times - 1}", leader.Get("k0"));
    }

    // After ten writers the next batch waits for five.
    [Fact]
    public async Task A_batch_that_no_other_writer_joins_leaves_when_its_time_is_up()
    {
        await using var fixture = new LogFixture { BatchDelayMs = 10 };
        await fixture.LeadAsync(1);
        long last = 1;
        foreach (int writers in (int[])[10, 1])
        {
            await fixture.Applier.WaitAppliedAsync(last, TestCluster.Limit);
            fixture.Loop.Post(new WritersAnswered(last));

            // An entry that is committed before the others are there would not count as waiting.
            fixture.Gate.Close();
            for (int i = 0; i < writers; i++)
            {
                last = (await fixture.ProposeAsync(1, [0]))!.Index;
            }

            fixture.Loop.Post(new EntriesAppended());
            fixture.Gate.Open();
        }

        Assert.True(fixture.Loop.WritersAreMany);
        await fixture.Applier.WaitAppliedAsync(last, TestCluster.Limit);
    }

    // Its answers may come between the change and the moment at which the others count.
    [Fact]
    public async Task Neither_writes_nor_reads_nor_changes_of_members_wait_for_a_heartbeat()
    {
        await using var cluster = await WithoutHeartbeatsAsync();
        var leader = cluster[1];
        var fourth = cluster.Add(4);
        await fourth.StartAsync(TestCluster.Limit);
        using var over = new CancellationTokenSource();
        var clients = UseUntilAsync(leader, over.Token);
        for (int i = 0; i < 15; i++)
        {
            await leader.Node.AddMemberAsync(fourth.Address, TestCluster.Limit);
            await leader.Node.RemoveMemberAsync(4, TestCluster.Limit);
        }

        await over.CancelAsync();
        await clients;
        Assert.Equal(3, leader.Node.Status.Members);
    }

    // It applies an entry when the next one says that it is committed.
    [Fact]
    public async Task A_follower_applies_without_a_heartbeat()
    {
        await using var cluster = await WithoutHeartbeatsAsync();
        var leader = cluster[1];
        await leader.PutAsync("first", "v", TestCluster.Limit);
        await leader.PutAsync("second", "v", TestCluster.Limit);

        await cluster.UntilAsync(
            () => cluster[2].Get("first") == "v" && cluster[3].Get("first") == "v",
            "the followers to apply the first");
    }

    private static async Task UseUntilAsync(TestNode leader, CancellationToken over)
    {
        while (!over.IsCancellationRequested)
        {
            await leader.PutAsync("k", "v", TestCluster.Limit);
            await leader.ReadAsync("k", barrier: true, TestCluster.Limit);
        }
    }

    // The first leads.
    private static async Task<TestCluster> WithoutHeartbeatsAsync(int members = 3)
    {
        var cluster = await TestCluster.BlankNodeAsync(electionTimeout: 600_000);
        await cluster[1].Node.BootstrapAsync(TestCluster.Limit);
        await cluster.LeaderAsync();
        for (int id = 2; id <= members; id++)
        {
            var joiner = cluster.Add(id);
            await joiner.StartAsync(TestCluster.Limit);
            await cluster[1].Node.AddMemberAsync(joiner.Address, TestCluster.Limit);
        }

        return cluster;
    }
}

// Zones, the number of standbys, and what the database says that it survives.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class ZoneScenarios
{
    private const int DefaultMs = FailoverState.DefaultFailoverAfterMs;

    [Theory]
    [InlineData(3, 1)]
    [InlineData(4, 1)]
    [InlineData(5, 2)]
    [InlineData(7, 3)]
    public void The_number_of_standbys_follows_the_members(int size, int standbys)
    {
        var cluster = new SimulatedCluster(seed: 1, size, standbys: 0);

        Assert.Equal(standbys, cluster.State!.Quorums[^1].Needed);
        Assert.Equal(standbys, cluster.Raft.GetStatus().Survives!.Servers);
    }

    [Theory]
    [InlineData("AABBC", 0, "any two servers, or zone A, B or C")]
    [InlineData("AABBC", 1, "any one server, or zone A, B or C")]
    [InlineData("AAB", 0, "any one server, or zone B; not zone A")]
    [InlineData("AAABC", 0, "any two servers, or zone B or C; not zone A")]
    public void It_says_what_it_survives(string zones, int standbys, string survives)
    {
        var cluster = new SimulatedCluster(seed: 2, zones.Length, standbys: standbys, zones: zones);
        var status = cluster.Raft.GetStatus();

        Assert.Equal((DatabaseState.Healthy, survives), (status.State, $"{status.Survives}"));
    }

    // Every loss of up to two servers or of a zone is predicted, and then happens.
    [Theory]
    [InlineData("AABBC", SyncMode.Sync, 0, 0)]
    [InlineData("AABBC", SyncMode.Sync, 1, 0)]
    [InlineData("AABBC", SyncMode.Sync, 0, 4)]
    [InlineData("AABBC", SyncMode.Strict, 0, 0)]
    [InlineData("AABBC", SyncMode.Async, 0, 0)]
    [InlineData("AAB", SyncMode.Strict, 0, 0)]
    [InlineData("ABC", SyncMode.Strict, 2, 0)]
    [InlineData("AAABC", SyncMode.Strict, 1, 5)]
    public void What_it_says_is_true(string zones, SyncMode mode, int standbys, int down)
    {
        int[] ids = [.. Enumerable.Range(1, zones.Length).Where(id => id != down)];
        var losses = ids.SelectMany(a => ids.Where(b => b >= a).Select(b => new[] { a, b }))
            .Concat(ids.GroupBy(id => zones[id - 1]).Select(zone => zone.ToArray()));
        foreach (int[] lost in losses)
        {
            var cluster = new SimulatedCluster(
                lost.Sum(), zones.Length, mode, standbys, DefaultMs, zones: zones)
            {
                SlowPromotionPercent = 0,
            };
            cluster.Nodes.SingleOrDefault(n => n.Id == down)?.Kill();
            cluster.Run(5000);
            bool isPredicted = cluster.Raft.Survives(lost);

            Array.ForEach(lost, id => cluster[id].Kill());
            cluster.Run(DefaultMs);

            Assert.True(
                isPredicted == cluster.WritesWithin(5000 - DefaultMs),
                $"without {string.Join(" and ", lost)} it was to survive: {isPredicted}");
        }
    }

    [Fact]
    public void Without_a_standby_in_another_zone_sync_falls_back_and_records_it()
    {
        var cluster = new SimulatedCluster(seed: 3, zones: "AAB");
        Assert.Equal([3], cluster.State!.Quorums[^1].Standbys);

        cluster[3].Kill();
        cluster.Run(100);
        cluster.UntilItWrites();
        cluster.Run(1000);

        const string Fallback = "commits wait for no standby outside zone A";
        Assert.Equal([2], cluster.State.Quorums[^1].Standbys);
        Assert.Equal(Fallback, cluster.State.Events[^1].Cause);
        Assert.Contains(Fallback, cluster.Raft.GetStatus().Reason, StringComparison.Ordinal);

        cluster[3].Start();
        cluster.Until("it counts again", () => cluster.State.Quorums[^1].Standbys.Contains(3));

        Assert.Contains("again", cluster.State.Events[^1].Cause, StringComparison.Ordinal);
    }

    [Fact]
    public void Strict_mode_waits_for_another_zone_also_when_zones_are_set_later()
    {
        var cluster = new SimulatedCluster(seed: 4, mode: SyncMode.Strict);
        cluster.Invariants.PromisedCopies = 0;
        cluster[3].Server.IsDeaf = true;
        (cluster[1].Zone, cluster[2].Zone, cluster[3].Zone) = ("a", "A", "B");
        cluster.Run(5000);

        Assert.False(cluster.WritesWithin(10_000));
        Assert.Equal(DatabaseState.CommitsWait, cluster.Raft.GetStatus().State);
    }

    [Theory]
    [InlineData(1, 4)]
    [InlineData(2, 5)]
    public void A_successor_is_chosen_by_priority_and_then_by_zone(int priorityOf5, int successor)
    {
        var cluster = new SimulatedCluster(seed: 5, size: 5, standbys: 0, zones: "ABBAC");
        cluster[5].Priority = priorityOf5;
        cluster[1].Server.StalledSinceMs = cluster.Clock.NowMs;
        cluster.Run(800);

        cluster[1].Kill();
        cluster.UntilItWrites();

        Assert.Equal(successor, cluster.State!.Primary);
    }
}

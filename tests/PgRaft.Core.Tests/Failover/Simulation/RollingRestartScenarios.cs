// Settings of the cluster that need a restart.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class RollingRestartScenarios
{
    [Theory]
    [InlineData(3, SyncMode.Sync, false)]
    [InlineData(3, SyncMode.Strict, false)]
    [InlineData(3, SyncMode.Async, false)]
    [InlineData(3, SyncMode.Sync, true)]
    [InlineData(5, SyncMode.Strict, false)]
    public void A_limit_is_raised_and_lowered_with_one_switchover_each(
        int size, SyncMode mode, bool hasWitness)
    {
        var cluster = new SimulatedCluster(size, size, mode, standbys: 0, hasWitness: hasWitness);
        foreach (int limit in (int[])[300, 50])
        {
            long epoch = cluster.State!.Epoch;

            Begin(cluster, limit);
            cluster.Until("the restart ends", () =>
            {
                Assert.DoesNotContain(cluster.Nodes, n => n.Server.Settings.IsTooLow);
                Assert.True(cluster.Nodes.Count(n => n.Server.IsEnding) < 2);
                Assert.DoesNotContain(
                    cluster.State.Quorums[^1].Standbys,
                    id => id == cluster.State.Restart!.NodeId && cluster[id].Server.IsEnding);
                return !cluster.State.Restart!.IsRunning;
            });

            Assert.Equal(("", epoch + 1), (cluster.State.Restart!.Failure, cluster.State.Epoch));
            Assert.True(HaveAll(cluster, limit));
        }
    }

    [Fact]
    public void It_stops_at_the_first_server_that_does_not_start_with_a_value()
    {
        var cluster = new SimulatedCluster(seed: 1);

        Begin(cluster, FakeSettings.TooMany);

        Assert.Equal("node 2: it does not start", Outcome(cluster));
        Assert.Equal([1, 2, 1], cluster.Nodes.Select(n => n.Server.Settings.Starts));
    }

    [Theory]
    [InlineData(300, true)]
    [InlineData(50, true)]
    [InlineData(300, false)]
    public void A_held_switchover_waits_for_its_release_or_two_minutes(int limit, bool isReleased)
    {
        var cluster = new SimulatedCluster(seed: 3);
        long epoch = cluster.State!.Epoch;
        cluster.Order(o => o.SetConfig("max_connections", $"{limit}"));
        cluster.Order(o => o.BeginRestart(isForAll: false, ViewOf(cluster), isHeld: true));

        cluster.Run(60_000);

        Assert.Equal((epoch, true), (cluster.State.Epoch, cluster.State.Restart!.IsHeld));
        if (isReleased)
        {
            cluster.Order(o => o.ReleaseRestart());
        }

        cluster.Run(isReleased ? 5000 : 80_000);
        Assert.Equal(epoch + 1, cluster.State.Epoch);
        Assert.Equal(("", true), (Outcome(cluster), HaveAll(cluster, limit)));
    }

    [Fact]
    public void It_does_not_begin_if_writes_would_stop()
    {
        var cluster = new SimulatedCluster(seed: 2);
        cluster[3].Kill();
        cluster.Run(10_000);

        Assert.False(cluster.Raft.Order(o => o.BeginRestart(true, ViewOf(cluster))));
    }

    [Fact]
    public void It_does_not_continue_hours_later()
    {
        var cluster = new SimulatedCluster(seed: 3);
        Begin(cluster, 300);
        cluster.Until("it is the turn of node 2", () => cluster.State!.Restart!.NodeId == 2);

        cluster[2].Kill();
        cluster.Run(600_000);

        Assert.StartsWith("for ten minutes: node 2", Outcome(cluster), StringComparison.Ordinal);
    }

    [Fact]
    public void A_server_that_has_missed_a_raise_restarts_unasked()
    {
        var cluster = new SimulatedCluster(seed: 4, size: 5);
        cluster[5].Kill();
        Begin(cluster, 300);
        Assert.Equal("node 5 is down, and was left out", Outcome(cluster));

        cluster[5].Start();

        cluster.Until("it has the limit", () => HaveAll(cluster, 300));
    }

    [Fact]
    public void A_successor_that_is_not_promoted_takes_connections_again()
    {
        var cluster = new SimulatedCluster(seed: 5);
        Begin(cluster, 50);
        cluster.Until("one has it", () => cluster.Nodes.Any(n => n.Server.Settings.Running == 50));

        cluster.Pause(1000);

        Assert.Equal("maintenance has begun", Outcome(cluster));
        cluster.Until("it has the primary's limit", () => HaveAll(cluster, 100));
    }

    [Fact]
    public void A_crash_at_any_moment_loses_nothing_and_another_restart_finishes_the_work()
    {
        for (int seed = 0; seed < 100; seed++)
        {
            var cluster = new SimulatedCluster(seed, size: seed % 3 == 0 ? 5 : 3);
            int limit = seed % 2 == 0 ? 50 : 300;
            Begin(cluster, limit);
            cluster.Run(cluster.Clock.Between(0, 6000));

            cluster.Clock.OneOf(cluster.Nodes).Kill();
            cluster.Run(cluster.Clock.Between(0, 8000));
            cluster.StartAll();

            Outcome(cluster);
            cluster.Run(20_000);
            Begin(cluster, limit);
            Assert.Equal((seed, "", true), (seed, Outcome(cluster), HaveAll(cluster, limit)));
        }
    }

    private static bool HaveAll(SimulatedCluster cluster, int limit) =>
        cluster.Nodes.All(n => n.IsWitness || n.Server.Settings.Running == limit);

    private static ClusterView ViewOf(SimulatedCluster cluster) =>
        new(cluster.State, cluster.Ids, DataVersions.Newest, cluster.Clock.NowMs);

    private static void Begin(SimulatedCluster cluster, int limit)
    {
        cluster.Order(o => o.SetConfig("max_connections", $"{limit}"));
        cluster.Order(o => o.BeginRestart(isForAll: false, ViewOf(cluster)));
    }

    private static string Outcome(SimulatedCluster cluster)
    {
        cluster.Until("the restart ends", () => !cluster.State!.Restart!.IsRunning);
        return cluster.State!.Restart!.Failure;
    }
}

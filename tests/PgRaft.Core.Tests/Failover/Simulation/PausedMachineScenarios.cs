// A virtual machine is paused, as for a migration. Afterwards its clock either jumps over the pause
// or continues where it had stopped. These are the statements of hosts.md, also the unwelcome ones.
// That no acknowledged commit is lost is checked by Invariants.
using PgRaft.Core.Failover;
using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class PausedMachineScenarios
{
    private const int Seeds = 10;
    private const int FailoverAfterMs = 1500;
    private const int PermitMs = 1125;
    private const int LongMs = 10_000;

    public static MatrixTheoryData<SyncMode, bool> ModesAndClocks =>
        new(Enum.GetValues<SyncMode>(), [false, true]);

    [Theory]
    [MemberData(nameof(ModesAndClocks))]
    public void A_pause_of_a_second_changes_no_primary(SyncMode mode, bool stopsClock) =>
        Assert.All(Clusters(mode), cluster =>
        {
            cluster.ResetPercent = 0;
            Pause(cluster, cluster[1], 500, stopsClock);
            Assert.True(cluster[1].Server.Permit.Allows(cluster[1].NowMs));
            cluster.Run(LongMs);
            Pause(cluster, cluster[1], 1000, stopsClock);
            cluster.Run(LongMs);

            Assert.Equal(1, cluster.State!.Epoch);
        });

    [Theory]
    [MemberData(nameof(ModesAndClocks))]
    public void Nor_does_a_long_pause_of_a_standby_or_of_the_leader(
        SyncMode mode, bool stopsClock) => Assert.All(Clusters(mode), cluster =>
        {
            foreach (var node in (Node[])[cluster[2], cluster[3]])
            {
                node.Freeze(stopsClock);
                cluster.Run(LongMs);
                cluster.UntilItWrites();
                node.Thaw();
                cluster.Run(LongMs);
            }

            Assert.Equal(1, cluster.State!.Epoch);
        });

    // In the worst case its clients reach it again before the other members do.
    [Theory]
    [MemberData(nameof(ModesAndClocks))]
    public void A_replaced_primary_serves_only_with_a_stopped_clock_and_for_the_rest_of_its_permit(
        SyncMode mode, bool stopsClock) => Assert.All((int[])[1, 3], leaderId =>
        Assert.All(Clusters(mode, leaderId), cluster =>
        {
            var old = cluster[1];
            old.Freeze(stopsClock);
            cluster.UntilItWrites();
            old.Side = 1;
            old.Thaw();

            Assert.Equal(stopsClock, old.Server.Permit.Allows(old.NowMs));
            cluster.Run(PermitMs);
            Assert.False(old.Server.Permit.Allows(old.NowMs));
            old.Side = 0;
            cluster.Settle();
            Assert.NotSame(old, cluster.Primary);
            Assert.Equal(
                stopsClock && mode == SyncMode.Async,
                cluster.Invariants.CommitsAfterReplacement > 0);
        }));

    [Theory]
    [MemberData(nameof(ModesAndClocks))]
    public void During_maintenance_the_primary_stays(SyncMode mode, bool stopsClock) =>
        Assert.All(Clusters(mode), cluster =>
        {
            cluster.Pause(10 * LongMs);
            Pause(cluster, cluster[1], LongMs, stopsClock);
            cluster.Settle();

            Assert.Equal(1, cluster.State!.Epoch);
        });

    [Fact]
    public void A_primary_that_commits_alone_in_sync_mode_is_not_replaced() =>
        Assert.All(Clusters(SyncMode.Sync), cluster =>
        {
            cluster[2].Server.IsDeaf = cluster[3].Server.IsDeaf = true;
            cluster.Until("it is alone", () => cluster.State!.Quorums is [{ Needed: 0 }]);
            cluster.UntilItWrites();
            cluster[1].Freeze(stopsClock: true);
            cluster[2].Server.IsDeaf = cluster[3].Server.IsDeaf = false;

            Assert.False(cluster.WritesWithin(LongMs));
            cluster[1].Thaw();
            cluster.Settle();
        });

    // The pauses overlap, and end at any step of the failovers that they cause.
    [Theory]
    [MemberData(nameof(ModesAndClocks))]
    public void Random_pauses_break_no_other_promise(SyncMode mode, bool stopsClock) =>
        Assert.All(Clusters(mode).Concat(Clusters(mode, size: 5)), cluster =>
        {
            var clock = cluster.Clock;
            for (int round = 0; round < 10; round++)
            {
                var (primary, other) = (cluster.Primary, clock.OneOf(cluster.Nodes));
                cluster.SlowPercent = clock.OneOf([0, 5]);
                primary.Freeze(stopsClock);
                clock.After(clock.Between(1000, 3000), primary.Thaw);
                cluster.Run(clock.Between(0, 3000));
                Pause(cluster, other, clock.Between(0, 3000), stopsClock);
                cluster.Run(3000);
                cluster.SlowPercent = 0;
                cluster.Settle();
            }
        });

    private static IEnumerable<SimulatedCluster> Clusters(
        SyncMode mode, int leaderId = 3, int size = 3) => Enumerable.Range(1, Seeds).Select(seed =>
        {
            var cluster = new SimulatedCluster(seed, size, mode, size / 2, FailoverAfterMs);
            cluster.MakeLeader(cluster[leaderId]);
            cluster.Run(cluster.Clock.Between(1000, 2000));
            return cluster;
        });

    private static void Pause(SimulatedCluster cluster, Node node, int lengthMs, bool stopsClock)
    {
        node.Freeze(stopsClock);
        cluster.Run(lengthMs);
        node.Thaw();
    }
}

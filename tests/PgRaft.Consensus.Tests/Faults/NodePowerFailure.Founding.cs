// Workloads of a node that is founded, by call and by its settings: afterwards it is founded or is
// not, and for good once that was said. Threading and failure: see NodePowerFailure.
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using Xunit;

namespace PgRaft.Consensus.Tests.Faults;

public abstract partial class NodePowerFailure
{
    [Theory]
    [InlineData(Survival.Nothing)]
    [InlineData(Survival.Random)]
    internal Task A_founding_by_call_is_done_or_not(Survival survival) => _points.RunAsync(
        least: 8,
        async sync =>
        {
            var disk = new SimulatedDisk { PowerOffAtSync = sync };
            await using var cluster = new TestCluster { ElectionTimeout = SoleTimeoutMs };
            var node = cluster.Add(
                cluster.Prepare(1, disk, TimeProvider.System, founding: false));
            long founding = 0;
            await UntilPowerFailsAsync(disk, async () =>
            {
                await node.StartAsync(TestCluster.Limit);
                using var limit = LimitOn(node);
                await node.Node.BootstrapAsync(limit.Token);
                founding = node.Node.ClusterIncarnation;
                await node.PutAsync("k", "v", limit.Token);
            });
            Assert.True(disk.IsOff || founding != 0, "never founded");
            await StartAgainAsync(node, disk, survival, sync);
            Assert.True(
                founding == 0 || node.Node.ClusterIncarnation == founding,
                $"sync {sync}: founded as {founding}, now {node.Node.ClusterIncarnation}");
            if (node.Node.ClusterIncarnation == 0)
            {
                Assert.Equal(NodeRole.Waiting, node.Node.Status.Role);
                await node.Node.BootstrapAsync(TestCluster.Limit);
            }

            await cluster.LeaderAsync();
            await node.PutAsync("after", "it", TestCluster.Limit);
            return disk.Syncs;
        });

    [Theory]
    [InlineData(Survival.Nothing)]
    [InlineData(Survival.Random)]
    internal Task A_founding_by_settings_is_done_or_not(Survival survival) => _points.RunAsync(
        least: 5,
        async sync =>
        {
            var disk = new SimulatedDisk { PowerOffAtSync = sync };
            await using var cluster = Cluster(disk, founders: 3);
            long founding = 0;
            await UntilPowerFailsAsync(disk, async () =>
            {
                await cluster[1].StartAsync(TestCluster.Limit);
                founding = cluster[1].Node.ClusterIncarnation;
            });
            Assert.True(disk.IsOff || founding != 0, "never founded");

            // It has taken part in nothing, so other settings found anew.
            var founders = cluster.InitialCluster;
            cluster.Found([.. founders, new MemberAddress(4, "127.0.0.1", 4)]);
            await StartAgainAsync(cluster[1], disk, survival, sync);
            Assert.Equal(founders.Count + 1, cluster[1].Node.Active.Members.Count);
            Assert.NotEqual(founding, cluster[1].Node.ClusterIncarnation);
            return disk.Syncs;
        });

    // The second founding replaces the first: whenever the power fails, there is one, whole.
    [Theory]
    [InlineData(Survival.Nothing)]
    [InlineData(Survival.Random)]
    internal Task A_founding_from_a_corrected_list_is_done_or_not(
        Survival survival) => _points.RunAsync(
        least: 5,
        async sync =>
        {
            var disk = new SimulatedDisk { PowerOffAtSync = sync };
            await using var cluster = Cluster(disk, founders: 3);
            var founders = cluster.InitialCluster;
            MemberAddress[] corrected = [.. founders, new MemberAddress(4, "127.0.0.1", 4)];
            await UntilPowerFailsAsync(disk, async () =>
            {
                await cluster[1].StartAsync(TestCluster.Limit);
                await cluster[1].StopAsync();
                cluster.Found(corrected);
                await cluster[1].StartAsync(TestCluster.Limit);
            });
            cluster.Found([]);
            await StartAgainAsync(cluster[1], disk, survival, sync);
            int members = cluster[1].Node.Active.Members.Count;
            Assert.True(members == 0 || members == 3 || members == 4, $"{members} members");
            return disk.Syncs;
        });
}

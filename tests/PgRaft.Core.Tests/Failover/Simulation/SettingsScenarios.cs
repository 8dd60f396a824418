// Changes of the cluster's settings, and of one server's own.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class SettingsScenarios
{
    [Fact]
    public void Two_changes_that_were_tried_apart_are_not_made_together()
    {
        var cluster = new SimulatedCluster(seed: 1);
        SettingChange[] late = [new("max_connections", "200")];
        long tried = cluster.State!.Settings.Revision;
        cluster.Order(o => o.SetConfig("max_connections", "300"));
        cluster.Run(1000);

        Assert.False(cluster.Raft.Order(o => o.SetConfig(late, tried)));
        Assert.True(cluster.Raft.Order(o => o.SetConfig(late, o.PlanConfig(late).Revision)));
    }
}

internal static class SettingsOrders
{
    /// <summary>As pgraft_set_config, with a trial start that succeeds.</summary>
    public static LeaderOrder SetConfig(this OperatorOrders orders, string name, string? value)
    {
        SettingChange[] changes = [new(name, value)];
        return orders.SetConfig(changes, orders.PlanConfig(changes).Revision);
    }
}

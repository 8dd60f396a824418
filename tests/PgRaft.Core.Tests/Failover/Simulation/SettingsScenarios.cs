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

    [Fact]
    public void Standbys_take_over_a_limit_that_was_raised_on_the_primary_alone()
    {
        var cluster = WithRaisedPrimary(seed: 2);

        cluster.Until(
            "all have it", () => cluster.Nodes.All(n => n.Server.Settings.Running == 300));

        cluster.Primary.Kill();
        cluster.UntilItWrites();
    }

    [Fact]
    public void They_replace_that_primary_also_if_it_is_lost_before_they_have_restarted()
    {
        for (int seed = 0; seed < 20; seed++)
        {
            var cluster = WithRaisedPrimary(seed);
            var former = cluster.Primary;

            former.Kill();

            cluster.Until("it is replaced", () => cluster.State!.Primary != former.Id);
            cluster.UntilItWrites();
        }
    }

    // Returns as soon as a standby has met the higher limit.
    private static SimulatedCluster WithRaisedPrimary(int seed)
    {
        var cluster = new SimulatedCluster(seed);
        var primary = cluster.Primary;
        cluster.Pause(600_000);
        primary.Kill();
        primary.Server.Settings.SetOwn(300);
        primary.Start();
        cluster.Until("it is appointed again", () => cluster.State!.Epoch > 1);
        cluster.Pause(0);
        cluster.Until("replay stops", () => cluster.Nodes.Any(n => n.Server.Settings.IsTooLow));
        return cluster;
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

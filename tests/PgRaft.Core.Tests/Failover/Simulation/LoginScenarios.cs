// The leader's part in a change of the login rules.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class LoginScenarios
{
    private static readonly LoginHashes Files = new(11, 13);
    private static readonly LoginRules First = new(0, "local all all peer\n", "");

    [Fact]
    public void Rules_outlast_a_failover_and_are_not_changed_from_an_older_revision()
    {
        var cluster = Start(new(0, Files: Files));

        Assert.True(Set(cluster, First, Files));
        cluster.Primary.Kill();
        cluster.UntilItWrites();

        Assert.Equal(First with { Revision = 1 }, cluster.State!.Logins);
        Assert.Single(cluster.State.Events, e => e is { Kind: EventKind.Rules, Cause: "loaded" });
        Assert.False(Set(cluster, First with { Ident = "m a b\n" }, default));
        Assert.Contains("came in between", cluster.Raft.Refusal, StringComparison.Ordinal);
    }

    [Fact]
    public void A_server_loses_its_own_rules_only_to_a_file_that_was_named()
    {
        var cluster = Start(new(0, Files: Files with { Ident = 15 }));

        Assert.False(Set(cluster, First, Files));
        Assert.Contains("node 3 would lose", cluster.Raft.Refusal, StringComparison.Ordinal);
        Assert.True(Set(cluster, First, Files with { Ident = 0 }));
    }

    [Fact]
    public void A_server_of_release_1_2_prevents_a_change()
    {
        var cluster = Start(ofThird: null);

        Assert.False(Set(cluster, First, default));
        Assert.Contains("node 3 runs release 1.2", cluster.Raft.Refusal, StringComparison.Ordinal);
    }

    private static SimulatedCluster Start(LoginState? ofThird)
    {
        var cluster = new SimulatedCluster(seed: 1);
        foreach (var node in cluster.Nodes)
        {
            node.Server.Logins = node.Id == 3 ? ofThird : new(0, Files: Files);
        }

        cluster.Run(1000);
        return cluster;
    }

    private static bool Set(SimulatedCluster cluster, LoginRules wanted, LoginHashes files) =>
        cluster.Raft.Order(_ => new LoginOrders(
            cluster.Raft.Leader!.Machine!, cluster.State!, cluster.Ids, cluster.Clock.NowMs)
            .Set(wanted, files, "loaded"));
}

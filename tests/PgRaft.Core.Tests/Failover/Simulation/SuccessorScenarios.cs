// Among standbys with the same WAL, every kind of change chooses the same successor.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class SuccessorScenarios
{
    public static MatrixTheoryData<string, string> Cases => new(
        ["crash", "switchover", "failover", "accepted loss"], ["priority", "zone", "problem"]);

    // Without the difference, the lower node id would win.
    [Theory]
    [MemberData(nameof(Cases))]
    public void The_better_standby_takes_over(string change, string difference)
    {
        var cluster = new SimulatedCluster(seed: 1, zones: difference == "zone" ? "ABA" : null);
        cluster.MakeLeader(cluster[2]);
        cluster[3].Priority = difference == "priority" ? 5 : 1;
        cluster[2].Server.Problem = difference == "problem" ? "its disk is nearly full" : null;
        cluster[1].Server.IsIdle = true;
        cluster.Run(3000);

        Action begin = change switch
        {
            "crash" => cluster[1].Kill,
            "switchover" => () => cluster.Order(o => o.SwitchOver(0)),
            "failover" => () => cluster.Order(o => o.FailOver(acceptsLoss: false)),
            _ => cluster.FailOverWithLoss,
        };
        begin();

        cluster.Until("one is appointed", () => cluster.State!.Phase == EpochPhase.Promoting);
        Assert.Equal(3, cluster.State!.Primary);
    }
}

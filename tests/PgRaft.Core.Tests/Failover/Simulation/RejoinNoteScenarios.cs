// What the other members say of a server that is silent because its data is being replaced.
using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class RejoinNoteScenarios
{
    [Fact]
    public void A_server_is_said_to_be_rewound_only_until_it_has_reported_again()
    {
        var cluster = new SimulatedCluster(seed: 7);
        cluster[1].Side = 1;
        cluster.Until("it is replaced", () => cluster.State!.Primary != 1);
        cluster.Run(5000);
        Assert.Equal("it has not reported recently", cluster.Row(1).Note);

        cluster[1].Side = 0;
        cluster.Until("its rewind begins", () => cluster[1].Server.IsRejoining);
        cluster[1].Side = 1;
        cluster.Run(8000);
        Assert.StartsWith("it has begun a rewind", cluster.Row(1).Note, StringComparison.Ordinal);
        Assert.Equal("rejoining", cluster.Row(1).NoteCode);

        cluster[1].Side = 0;
        cluster.Settle();
        cluster[1].Kill();
        cluster.Run(8000);
        Assert.Equal("it has not reported recently", cluster.Row(1).Note);
    }
}

// Adding a read replica, on a leader whose node is played.
using PgRaft.Core;
using PgRaft.Core.Commands;
using PgRaft.Server.Protocol;
using PgRaft.Server.Tests.Database;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Requests;

public sealed class ReplicaRequestTests
{
    [Fact]
    public async Task Beside_a_member_of_release_1_1_none_is_added()
    {
        await using var host = await TestHost.StartAsync();
        var node = host.Node;
        node.DataVersion = DataVersions.WithFailover;
        node.StateMachine.Apply(
            1, node.Status.Term, CommandEncoder.Failover(ScriptedLeader.Running, node.DataVersion));
        using var client = host.Connect();

        var answer = await client.CallAsync(RequestCode.AddReplica, 4, 10);

        Assert.Equal(StatusCode.WrongState, answer.Status);
        Assert.Contains("release 1.2", answer.Message, StringComparison.Ordinal);
        Assert.Empty(node.StateMachine.Failover!.Replicas);
    }
}

// What a member says of its database between its start and the first word of a leader.
using Microsoft.Extensions.Logging.Abstractions;

using PgRaft.Core;
using PgRaft.Server.Database;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class UnappliedLogTests
{
    [Theory]
    [InlineData(true, 0, "this member does not know the state of the database yet")]
    [InlineData(true, 9, "replication is not managed")]
    [InlineData(false, 0, "replication is not managed")]
    public async Task A_member_that_has_not_applied_its_log_does_not_call_itself_unmanaged(
        bool isSwitchedOn, long appliedIndex, string message)
    {
        var node = new FakeNode(new StateMachine());
        node.Status = node.Status with { AppliedIndex = appliedIndex, LastIndex = 9 };
        await using var leader = new DatabaseLeader(node, node.StateMachine, NullLogger.Instance)
        {
            IsSwitchedOn = () => isSwitchedOn,
        };

        var error = Assert.Throws<PgraftException>(leader.RequireManaged);

        Assert.Equal((StatusCode.WrongState, message), (error.Code, error.Message));
    }
}

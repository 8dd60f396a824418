// The turns that a former primary's member still takes after it has ordered the rewind.
using Microsoft.Extensions.Logging.Abstractions;

using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class RestartingMemberTests : IDisposable
{
    private static readonly FailoverState Replaced = ScriptedLeader.Running with
    {
        Epoch = 2,
        Primary = 2,
        Quorums = [new SyncQuorum(2, 0)],
    };

    private readonly string _directory = Directory.CreateTempSubdirectory("pgraft").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task No_other_member_leaves_in_the_belief_that_it_stays()
    {
        await using var script = new ScriptedLeader(Replaced);
        await script.HearAsync(script.Primary(2));

        await using var member = await HeardWhileRestartingAsync(script);

        var answer = await script.HearAsync(script.Standby(3) with { WantsToLeave = true });
        Assert.False(answer.MayLeave);
    }

    // Its record is replaced with its data, by the one that it prepared before the order.
    [Fact]
    public async Task It_makes_no_promise_that_it_would_forget()
    {
        await using var script = new ScriptedLeader(Replaced.Ended(Replaced.Epoch));

        await using var member = await HeardWhileRestartingAsync(script);

        Assert.Equal(0, MemberRecordFile.Read(_directory)!.ReportedEpoch);
    }

    private async Task<DatabaseMember> HeardWhileRestartingAsync(ScriptedLeader script)
    {
        var database = new FakeServers()[1];
        database.IsEnding = true;
        new MemberRecord
        {
            SystemId = FakeServers.SystemId,
            Epoch = Replaced.Epoch,
            Line = [ScriptedLeader.First],
        }.Write(_directory);
        var member = new DatabaseMember(
            script.Node, script.Node.StateMachine, database, script.Leader,
            TestHost.Options(_directory).Node, _directory, new DatabaseOptions(IsManaged: true),
            NullLogger.Instance);
        member.Start();
        await Eventually.TrueAsync(
            () => member.View?.Members.Count > 0, "the leader has answered the member");
        return member;
    }
}

// A standby that hears of a new primary does not wait for its next turn: commits wait for it.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover;

public sealed class MemberPauseTests
{
    [Fact]
    public void The_next_turn_is_due_at_once_only_after_news_of_the_primary()
    {
        var member = new MemberState(3);
        var answer = new DatabaseAnswer { PrimaryTimeline = new Timeline(2, 2, 154) };

        Assert.Equal(0, PauseAfter(member, answer));
        Assert.Equal(MemberState.UsualPauseMs, PauseAfter(member, answer));
    }

    private static int PauseAfter(MemberState member, DatabaseAnswer answer)
    {
        var server = new ServerState { SystemId = 7, Role = ServerRole.Starting };
        var input = new MemberInput(null, server, null, [1, 2, 3], new(1, "c", 5432, ""));
        Assert.IsType<MemberOrder.Ask>(member.Step(input, 1));
        member.OnAnswer(answer, null);
        return member.PauseMs;
    }
}

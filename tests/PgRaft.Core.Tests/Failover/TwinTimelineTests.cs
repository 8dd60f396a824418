// Two servers that are promoted at one position, without an archive, begin timelines that no
// history file tells apart. A member that mistakes one for the other reports less than it has.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover;

public sealed class TwinTimelineTests
{
    private static readonly Timeline First = new(1, -1, 0);
    private static readonly Timeline Abandoned = new(2, 2, 154);
    private static readonly Timeline Registered = new(2, 3, 154);

    private static readonly FailoverState State = new()
    {
        SystemId = 7,
        Epoch = 3,
        Phase = EpochPhase.Running,
        Primary = 1,
        History = new TimelineHistory(First, Registered),
        Quorums = [new SyncQuorum(1, 1, 3)],
    };

    private static readonly ServerState Standby = new()
    {
        SystemId = 7,
        Role = ServerRole.Standby,
        EndLsn = 154,
        Permit = new Permit(3),
        Timelines = [First with { Origin = 0 }, Abandoned with { Origin = 0 }],
    };

    [Fact]
    public void A_standby_knows_the_timeline_that_it_follows_before_it_gets_WAL()
    {
        var input = InputOf(Standby, Abandoned);
        var member = new MemberState(3);
        member.OnAnswer(new() { PrimaryHost = "a", PrimaryTimeline = Registered }, State);

        Assert.IsType<MemberOrder.RemoveAbandoned>(member.Step(input, 1));
        var saved = Assert.IsType<MemberOrder.Save>(member.Step(input, 2));
        input = input with { Record = saved.Record };

        Assert.Equal(1, Assert.IsType<MemberOrder.SetRole>(member.Step(input, 3)).Role.Upstream);
        Assert.Equal(Registered, MemberReport.Of(3, input).Timeline);
    }

    [Fact]
    public void Restored_data_that_is_promoted_is_not_on_the_timeline_that_its_member_remembers()
    {
        var promoted = Standby with { Role = ServerRole.Primary, IsRestored = true, EndLsn = 160 };
        var input = InputOf(promoted, Registered);

        var saved = Assert.IsType<MemberOrder.Save>(new MemberState(3).Step(input, 1));

        Assert.Equal([First], saved.Record.History);
    }

    [Fact]
    public void A_standby_that_is_promoted_by_hand_still_has_the_timeline_that_it_followed()
    {
        var promoted = Standby with
        {
            Role = ServerRole.Primary,
            EndLsn = 210,
            Timelines = [.. Standby.Timelines, new Timeline(3, 0, 200)],
        };
        var input = InputOf(promoted, Registered);
        var record = input.Record! with { History = [First], Following = [First, Registered] };

        var saved = Assert.IsType<MemberOrder.Save>(
            new MemberState(3).Step(input with { Record = record }, 1));

        Assert.Equal([First, Registered], saved.Record.History);
    }

    private static MemberInput InputOf(ServerState server, Timeline remembered) => new(
        State, server, new MemberRecord { SystemId = 7, Epoch = 3, History = [First, remembered] },
        [1, 2, 3], new MemberSettings(1, "c", 5432, ""));
}

// A server whose data cannot be replaced orders that again and again, and asks the leader before
// each order. Its note must name the obstacle all that time, and a majority only if one is lacking.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover;

public sealed class RefusedRejoinTests
{
    private const string Obstacle = "there is no room";

    private static readonly Timeline First = new(1, -1, 0);
    private static readonly Timeline Second = new(2, 2, 154);

    private static readonly FailoverState State = new()
    {
        SystemId = 7,
        Epoch = 2,
        Phase = EpochPhase.Running,
        Primary = 1,
        History = new TimelineHistory(First, Second),
        Quorums = [new SyncQuorum(1, 1, 2)],
    };

    private static readonly ServerState Diverged = new()
    {
        SystemId = 7,
        Role = ServerRole.Standby,
        EndLsn = 200,
        Permit = new Permit(2),
        Timelines = [First with { Origin = 0 }],
    };

    private readonly MemberState _member = new(3);

    [Fact]
    public void The_note_names_the_obstacle_until_the_leader_refuses()
    {
        Assert.Contains(Obstacle, NotesOf(4, isApproved: true));

        Assert.All(NotesOf(6, isApproved: true), note => Assert.Equal(Obstacle, note));
        Assert.EndsWith("form a majority", NotesOf(4, isApproved: false)[^1]);
    }

    private string?[] NotesOf(int turns, bool isApproved) =>
        [.. Enumerable.Range(0, turns).Select(_ => TakeTurn(isApproved))];

    private string? TakeTurn(bool isApproved)
    {
        var input = new MemberInput(
            State, Diverged, new MemberRecord { SystemId = 7, Epoch = 2, History = [First] },
            [1, 2, 3], new MemberSettings(1, "c", 5432, ""));
        for (int step = 0; step < 10; step++)
        {
            switch (_member.Step(input, 1))
            {
                case MemberOrder.Restart:
                    _member.OnFailure(Obstacle);
                    break;
                case MemberOrder.Ask { Report: var report }:
                    _member.OnAnswer(AnswerWith(isApproved && report.WantsToRejoin), State);
                    return report.Note;
            }
        }

        throw new InvalidOperationException("The turn does not end.");
    }

    private static DatabaseAnswer AnswerWith(bool mayRestart) => new()
    {
        PrimaryHost = "a",
        PrimaryTimeline = Second,
        IsPrimaryReady = true,
        MayRestartForRejoin = mayRestart,
    };
}

// The cluster's records in the state machine, beside the leader's decisions.
using PgRaft.Core.Commands;
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests;

public sealed class ClusterRecordTests
{
    private static readonly FailoverEvent Start =
        new() { Number = 1, Epoch = 1, Kind = EventKind.Start, Cause = "start" };

    private readonly StateMachine _machine = new();

    public ClusterRecordTests() => _machine.Next(Decision(new FailoverState
    {
        Epoch = 1,
        Phase = EpochPhase.Running,
        Primary = 1,
        History = new TimelineHistory(new Timeline(1, 0, 0)),
        Quorums = [new SyncQuorum(1, 1, 2, 3)],
        Events = [Start],
    }));

    private FailoverState State => _machine.Failover!;

    [Fact]
    public void A_record_changes_only_from_the_expected_revision_which_is_never_reused()
    {
        long first = Set(new("a", 0, "1")).Index;

        Assert.False(Set(new("a", 0, "2", Event: "lost")).Matched);
        Assert.True(Set(new("a", first, null)).Matched);
        Assert.True(Set(new("a", 0, "3")).Matched);
        Assert.False(Set(new("a", first, null)).Matched);
        Assert.True(Set(new("a", null, "")).Matched);
        Assert.Equal([new ClusterRecord("a", "", _machine.AppliedIndex, 0)], State.Records.All);
        Assert.Empty(State.Records.Events);
    }

    [Fact]
    public void A_decision_that_a_record_has_overtaken_counts_and_keeps_that_record()
    {
        byte[] decision = Decision(State.Ended(1) with
        {
            Revision = 2,
            OpenEvent = 2,
            Events = [Start, Start with { Number = 2, Cause = "failover" }],
        });
        Set(new("a", 0, "1", Event: "operation"));

        Assert.True(_machine.Next(decision).Matched);
        Assert.Equal(("1", 3L), (State.Records.Find("a")?.Value, State.OpenEvent));
        Assert.Equal(
            ["1 start", "2 operation", "3 failover"],
            State.AllEvents.Select(e => $"{e.Number} {e.Cause}"));
    }

    [Theory]
    [InlineData(1, ClusterRecords.MostRecords)]
    [InlineData(ClusterRecords.MostValueBytes, 3)]
    public void Full_records_refuse_more_survive_a_snapshot_and_enlarge_no_decision(
        int bytes, int fitting)
    {
        byte[] before = Decision(State);
        for (int i = 0; i <= fitting; i++)
        {
            var result = Set(new($"{i}", 0, new string('x', bytes), Event: new string('é', 300)));
            Assert.Equal(i < fitting ? StatusCode.Ok : StatusCode.TooLarge, result.Status);
        }

        var restored = Machines.Restored(_machine.Snapshot()).Failover!;
        var upgraded = new UpgradedState(1, 2, "upgrade", 0).Of(restored);
        Assert.Equal(State.Records.All, upgraded.Records.All);
        Assert.Equal(fitting + 2, upgraded.Events[^1].Number);
        Assert.Equal(before, Decision(State));
        Assert.True(Set(new("0", null, null)).Matched);
    }

    [Fact]
    public void A_change_that_is_cut_short_changes_nothing()
    {
        byte[] command = CommandEncoder.Record(new("a", 0, "1"), default, DataVersions.Newest);

        Assert.Equal(StatusCode.BadArgument, _machine.Next(command[..^1]).Status);
        Assert.Equal(StatusCode.BadArgument, new StateMachine().Next(command).Status);
        Assert.Same(ClusterRecords.None, State.Records);
    }

    private static byte[] Decision(FailoverState state) =>
        CommandEncoder.Failover(state, DataVersions.Newest);

    private ApplyResult Set(RecordChange change) =>
        _machine.Next(CommandEncoder.Record(change, default, DataVersions.Newest));
}

// Which operation waits for which, when a holder counts as gone, and what a rehearsal lets through.
using PgRaft.Cli.Commands;
using PgRaft.Cli.Data;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;
using static PgRaft.Cli.Commands.OperationTable;

namespace PgRaft.Cli.Tests;

public sealed class ExclusionTests
{
    private static readonly string Golden =
        File.ReadAllText($"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/operation.json").Trim();

    [Fact]
    public void Of_two_operations_that_exclude_each_other_only_the_later_one_waits()
    {
        (OperationKind, OperationKind, bool)[] pairs =
        [
            (NewCopy, NewCopy, true), (NewCopy, Moving, true), (NewCopy, Restart, true),
            (Leaving, Switchover, true), (NewCopy, NodeRemoval, true), (Rotation, Joining, true),
            (Rotation, NewCopy, true), (Restoring, Switchover, true), (Upgrade, Joining, true),
            (Upgrade, OperationTable.BackupEnd, true), (Joining, Joining, false),
            (Joining, NewCopy, false), (Rotation, NodeRemoval, false), (Rotation, Rotation, false),
            (OperationTable.BackupSetup, Restart, false), (Restoring, Undoing, false),
            (Upgrade, OperationTable.Recovery, false), (Applying, Applying, true),
            (Applying, Restart, false), (Applying, OperationTable.BackupSetup, false),
        ];
        foreach (var (one, other, waits) in pairs)
        {
            Assert.Equal(waits, Of(one, 2).WaitsFor(Of(other, 1)));
            Assert.Equal(waits, Of(other, 2).WaitsFor(Of(one, 1)));
            Assert.False(Of(one, 1).WaitsFor(Of(other, 2)));
            Assert.Equal(waits, Of(one, 1).WaitsFor(Of(other, 2) with { IsRunning = true }));
        }
    }

    [Fact]
    public void A_holder_is_gone_after_its_lease_and_on_its_own_host_at_once()
    {
        var (far, near) = (Holder.Of(new("operation/a", Golden, 99, 0)), Of(NewCopy, 1));

        Assert.Equal(Golden, far.ToJson());
        Assert.Equal((NewCopy.Reserves, NewCopy.Excludes), (far.Reserves, far.Excludes));
        Assert.False(far.IsGone(Holder.LeaseMs, ownNodeId: 2));
        Assert.True(far.IsGone(Holder.LeaseMs + 1, ownNodeId: 2));
        Assert.True(far.IsGone(0, ownNodeId: 3));
        Assert.False(near.IsGone(0, near.NodeId));
        Assert.True((near with { Start = "1" }).IsGone(0, ownNodeId: null));
    }

    [Theory]
    [InlineData("null")]
    [InlineData("{}")]
    [InlineData("text")]
    public void A_record_that_cannot_be_read_is_waited_for(string value) =>
        Assert.True(Of(Joining, 1).WaitsFor(Holder.Of(new("operation/a", value, 2, 0))));

    [Fact]
    public void A_rehearsal_ends_before_the_first_change_even_with_yes()
    {
        var output = new Output(isJson: false);
        output.Rehearse();

        Assert.Throws<RehearsalEndException>(() => output.WithoutResults().Confirm("Go?", true));
    }

    [Fact]
    public void A_restore_that_is_run_again_keeps_the_time_that_was_confirmed()
    {
        var then = new DateTimeOffset(2026, 3, 1, 14, 5, 0, 250, TimeSpan.FromHours(1));
        var begun = new Recovery("", 1, PointInTime.TextOf(then), null, null, null)
        {
            Typed = "10m ago",
        };
        var wish = RecoveryWish.Latest with { Time = then.AddHours(1), Typed = "10m ago" };

        Assert.Equal(then, wish.AsConfirmed(begun).Time);
        Assert.Equal(wish.Time, (wish with { Typed = "9m ago" }).AsConfirmed(begun).Time);
    }

    private static Holder Of(OperationKind kind, long ticket) =>
        Holder.OfThisProcess(kind, 1) with { Ticket = ticket };
}

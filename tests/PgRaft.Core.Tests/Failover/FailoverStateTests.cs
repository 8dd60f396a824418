// The failover state in the log and in snapshots: every change has an effect only in the state that
// it was decided in, and what is no state changes nothing.
using PgRaft.Core.Commands;
using PgRaft.Core.Failover;
using Xunit;

namespace PgRaft.Core.Tests.Failover;

public sealed class FailoverStateTests
{
    private static readonly FailoverState First = new()
    {
        Epoch = 1,
        Phase = EpochPhase.Running,
        Primary = 2,
        History = new TimelineHistory(new Timeline(1, 0, 0)),
        Quorums = [new SyncQuorum(2, 1, 1, 3)],
        SystemId = 77,
        Resumptions = [new Resumption(1, 50)],
        AreStandbysAutomatic = true,
        Zones = [new MemberZone(2, "A")],
        Events = [new() { Number = 1, Epoch = 1, Kind = EventKind.Start, Cause = "é" }],
    };

    private readonly StateMachine _machine = new();

    [Theory]
    [InlineData("pgraft.read_consistency", true)]
    [InlineData("pgraft.clone_command", true)]
    [InlineData("pgraft.replica_of", false)]
    public void Only_settings_that_fit_all_servers_can_be_the_clusters(string name, bool fits) =>
        Assert.Equal(fits, ClusterSettings.IsAllowed(new ClusterSetting(name, "value")));

    [Fact]
    public void A_change_counts_only_in_the_state_that_it_was_decided_in()
    {
        Assert.True(Apply(First).Matched);
        string hash = _machine.Hash();
        Assert.False(Apply(First with { Primary = 3 }).Matched);
        Assert.False(Apply(First with { Revision = 3, Primary = 3 }).Matched);
        Assert.Equal(hash, _machine.Hash());
        Assert.Equal(2, _machine.Failover?.Primary);

        Assert.True(Apply(First.Ended(1) with { Revision = 2 }).Matched);
        Assert.Equal((2L, EpochPhase.Vacant), (_machine.Failover!.Epoch, _machine.Failover.Phase));
        Assert.NotEqual(hash, _machine.Hash());
        Assert.Equal(2, Machines.Restored(_machine.Snapshot()).Failover?.Epoch);
    }

    [Fact]
    public void What_is_no_state_changes_nothing()
    {
        byte[] command = CommandEncoder.Failover(First, DataVersions.Newest);
        var random = new Random(7);
        for (int i = 0; i < 5000; i++)
        {
            byte[] damaged = [.. command[..random.Next(28, command.Length + 1)]];
            damaged[random.Next(28, damaged.Length + 1) - 1] = (byte)random.Next(256);
            var status = _machine.Next(damaged).Status;
            Assert.True(status is StatusCode.Ok or StatusCode.BadArgument, $"{status}");
        }

        Assert.True(_machine.Failover is null or { Epoch: >= 1, Quorums.Count: >= 1 });
    }

    [Fact]
    public void An_older_data_version_has_no_such_command()
    {
        byte[] command = CommandEncoder.Failover(First, DataVersions.Newest);
        command[0] = 2;
        Assert.Equal(CommandDecodeStatus.UnknownType, Command.TryDecode(command, out _));
        Assert.Throws<ArgumentOutOfRangeException>(() => CommandEncoder.Failover(First, 2));
    }

    private ApplyResult Apply(FailoverState state) =>
        _machine.Next(CommandEncoder.Failover(state, DataVersions.Newest));
}

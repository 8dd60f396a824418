// Bytes written by released formats, kept in golden/*.hex, stay readable and stay what we write.
// They were composed from the documented layouts, not by the code under test. A file of a released
// format is never changed: a new format version adds files.
using PgRaft.Core.Commands;
using PgRaft.Core.Failover;
using PgRaft.Core.Requests;

using Xunit;

namespace PgRaft.Core.Tests;

public class GoldenTests
{
    private static readonly RequestId Id =
        new(0x1112131415161718, 0x0a0b, 0x2122232425262728, 0x3132333435363738);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Put(int version)
    {
        var command = Decoded("kv_put", version);
        Assert.Equal(CommandType.KvPut, command.Type);
        Assert.Equal("config/primary"u8, command.Key);
        Assert.Equal("node-2 é"u8, command.Value);
        Assert.Equal(0x0102030405060708, command.LeaseId);
        AssertGolden(
            "kv_put_v2",
            CommandEncoder.KvPut("config/primary"u8, "node-2 é"u8, 0x0102030405060708, Id));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Delete(int version)
    {
        var command = Decoded("kv_delete", version);
        Assert.Equal(CommandType.KvDelete, command.Type);
        Assert.Equal("config/primary"u8, command.Key);
        AssertGolden("kv_delete_v2", CommandEncoder.KvDelete("config/primary"u8, Id));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Compact(int version)
    {
        var command = Decoded("kv_compact", version);
        Assert.Equal(CommandType.KvCompact, command.Type);
        Assert.Equal(0x0102030405060708, command.Revision);
        AssertGolden("kv_compact_v2", CommandEncoder.KvCompact(0x0102030405060708, Id));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Opaque(int version)
    {
        var command = Decoded("opaque", version);
        Assert.Equal(CommandType.Opaque, command.Type);
        Assert.Equal("any data"u8, command.Value);
        Assert.Equal(version == 1 ? 0 : 0x0102030405060708, command.ExpectedTerm);
        AssertGolden("opaque_v2", CommandEncoder.Opaque("any data"u8, 0x0102030405060708, Id));
    }

    [Fact]
    public void Compare_and_set()
    {
        var command = Decoded("kv_cas", 2);
        Assert.Equal(CommandType.KvCas, command.Type);
        Assert.Equal("config/primary"u8, command.Key);
        Assert.Equal("node-2 é"u8, command.Value);
        Assert.Equal((0x0102030405060708, 0L), (command.Revision, command.LeaseId));
        AssertGolden(
            "kv_cas_v2",
            CommandEncoder.KvCas("config/primary"u8, 0x0102030405060708, "node-2 é"u8, Id));
    }

    // The data of both is that of the commands below, the requests of the second are not.
    [Theory]
    [InlineData(1, "0fae8e30f3466adc0b0d3abadad060c5")]
    [InlineData(2, "d11d47ded6b4e1e21970c4231d29fb8a")]
    public void Snapshot(int version, string hash)
    {
        var machine = new StateMachine();
        machine.Put("a", "1");
        machine.Put("a", "2");
        machine.Put("b", "");
        machine.Put("gone", "x");
        machine.Delete("gone");
        machine.Compact(2);
        machine.Put("a", "3");
        machine.Skip(8, 3);
        var restored = Machines.Restored(Golden($"snapshot_v{version}"));
        Assert.Equal(hash, restored.Hash());
        Assert.Equal(8, restored.AppliedIndex);
        Assert.Equal("2", restored.Kv.Get("a", 2));
        Assert.Equal("a b", restored.Kv.Keys());
        Assert.Equal(machine.Kv.Stats, restored.Kv.Stats);
        if (version == 1)
            Assert.Equal(machine.Hash(), restored.Hash());
    }

    [Fact]
    public void Snapshot_with_requests()
    {
        var restored = Machines.Restored(Golden("snapshot_v2"));
        AssertGolden("snapshot_v2", restored.Snapshot());
        Assert.True(restored.TryFindResult(new RequestId(5, 0, 9, 0), out var put));
        Assert.Equal(
            new ApplyResult { Status = StatusCode.Ok, Revision = 3, Index = 3, Existed = true },
            put);
        Assert.True(restored.TryFindResult(new RequestId(5, 7, 1, 0), out var fenced));
        Assert.Equal((StatusCode.NotDone, 4L), (fenced.Status, fenced.Index));
        Assert.True(restored.TryFindResult(Id with { Sequence = 1L << 40 }, out var cas));
        Assert.True(cas is { Existed: true, Matched: true, Revision: 5, Index: 7 });
        Assert.Equal(
            StatusCode.NotFound,
            restored.Apply(9, 3, CommandEncoder.KvDelete("a"u8, new RequestId(6, 0, 1, 1))).Status);
    }

    [Fact]
    public void Failover_state()
    {
        byte[] bytes = Golden("failover_v3");
        Assert.Equal(CommandDecodeStatus.Ok, Command.TryDecode(bytes, out var command));
        Assert.Equal(CommandType.Failover, command.Type);
        Assert.True(FailoverStateFormat.TryDecode(command.Value, out var state));
        Assert.Equal(
            (9L, 7L, EpochPhase.Running, 1, 3, 0x7123456789abcdefUL, SyncMode.Sync, 1, 3000),
            (state.Revision, state.Epoch, state.Phase, state.Primary, state.Successor,
                state.SystemId, state.Mode, state.NeededStandbys, state.FailoverAfterMs));
        Assert.Equal((1_000_000, 1_766_000_000_000), (state.MaxLagBytes, state.PausedUntilMs));
        Assert.Equal(
            [new Timeline(1, 0, 0), new Timeline(4, 6, 0x3000158)], state.History.Timelines);
        Assert.Equal([new SyncQuorum(2, 1, 1, 3), new SyncQuorum(1, 1, 2, 3)], state.Quorums);
        Assert.Equal(new SyncQuorum(1, 0), state.Next);
        AssertGolden("failover_v3", CommandEncoder.Failover(state, 3));
    }

    [Fact]
    public void A_failover_state_with_sections_keeps_its_format()
    {
        byte[] bytes = Golden("failover_v4");
        Assert.Equal(CommandDecodeStatus.Ok, Command.TryDecode(bytes, out var command));
        Assert.True(FailoverStateFormat.TryDecode(command.Value, out var state));
        Assert.Equal([new(3, 0x2000028), new Resumption(7, 0x30001d0)], state.Resumptions);
        Assert.Equal([new(1, "A"), new MemberZone(3, "eu west")], state.Zones);
        Assert.True(state is { AreStandbysAutomatic: true, IsFailoverAfterChosen: true });
        Assert.Equal(
            "switchover from node 2 to node 1 in epoch 6, ordered by Zoë on node 2: as requested; "
                + "WAL at 0/3000100 before and 0/3000158 after, no writes for 0.31 s",
            $"{state.Events[0]}");
        Assert.Equal(
            (12L, 1_766_000_001_000, EventKind.Failover, null),
            (state.OpenEvent, state.Events[1].AtMs, state.Events[1].Kind, state.Events[1].PauseMs));
        AssertGolden("failover_v4", CommandEncoder.Failover(state, 4));
        AssertGolden("failover_v3", CommandEncoder.Failover(state, 3));
    }

    [Fact]
    public void Witnesses_settings_and_a_restart_keep_their_format()
    {
        Command.TryDecode(Golden("failover_settings_v4"), out var command);
        Assert.True(FailoverStateFormat.TryDecode(command.Value, out var state));
        Assert.Equal([4], state.Witnesses);
        Assert.True(state.Settings is (3, [("search_path", "'Zoë'")]));
        Assert.True(state.Restart is { IsRunning: true, IsForAll: false, IsForPromotion: true }
            and { FormerPrimary: 2, NodeId: 3, Token: 77, Failure: "x", Done: [5] });
        AssertGolden("failover_settings_v4", CommandEncoder.Failover(state, 4));
    }

    [Fact]
    public void Read_replicas_keep_their_format()
    {
        Command.TryDecode(Golden("failover_replicas_v4"), out var command);
        Assert.True(FailoverStateFormat.TryDecode(command.Value, out var state));
        Assert.Equal([6, 263], state.Replicas);
        AssertGolden("failover_replicas_v4", CommandEncoder.Failover(state, 4));
    }

    [Fact]
    public void Login_rules_keep_their_format()
    {
        Command.TryDecode(Golden("failover_logins_v5"), out var command);
        Assert.True(FailoverStateFormat.TryDecode(command.Value, out var state));
        Assert.Equal(new LoginRules(2, "local all all peer\n", "m Zoë z\n"), state.Logins);
        AssertGolden("failover_logins_v5", CommandEncoder.Failover(state, 5));
    }

    [Fact]
    public void Records_keep_their_format()
    {
        var change = new RecordChange("a/b", 0, "Zoë", 1_766_000_002_000, "began", "me");
        AssertGolden("record_v6", CommandEncoder.Record(change, default, 6));
        Command.TryDecode(Golden("record_v6"), out var command);
        Assert.Equal(change, RecordChange.Decode(command.Value));

        Command.TryDecode(Golden("failover_logins_v5"), out command);
        byte[] whole = [.. command.Value, .. Golden("records_section_v6")];
        Assert.True(FailoverStateFormat.TryDecode(command.Value, out var before));
        Assert.Equal(whole, FailoverStateFormat.Encode(change.ApplyTo(before, 40)!));
        Assert.True(FailoverStateFormat.TryDecode(whole, out var after));
        Assert.Equal(whole, FailoverStateFormat.Encode(after));
    }

    [Fact]
    public void A_state_with_the_section_of_an_abandoned_timeline_is_read()
    {
        Command.TryDecode(Golden("failover_logins_v5"), out var command);
        byte[] whole = [.. command.Value, .. Golden("abandoned_section_v6")];

        Assert.True(FailoverStateFormat.TryDecode(whole, out var state));
        AssertGolden("failover_logins_v5", CommandEncoder.Failover(state, 5));
    }

    [Fact]
    public void Marks_of_events_are_stored_from_version_6_on_and_derived_before()
    {
        const string Accepted = "an operator has accepted the loss of commits";
        const EventMarks Both = EventMarks.LossAccepted | EventMarks.Replayed;
        Command.TryDecode(Golden("failover_logins_v5"), out var command);
        Assert.True(FailoverStateFormat.TryDecode([.. command.Value], out var state));
        FailoverEvent quoting =
            new() { Number = 2, Epoch = 1, From = 1, Kind = EventKind.Failover, Cause = Accepted };
        var cut = quoting with { Number = 1, Cause = "then an oper...", Marks = Both };
        var rule = quoting with { Number = 3, From = 0, Kind = EventKind.Rules };
        state = state with { Events = [cut, quoting, rule] };

        byte[] old = FailoverStateFormat.Encode(state, 5);
        byte[] whole = [.. old, .. Golden("marks_section_v6")];

        Assert.Equal(whole, FailoverStateFormat.Encode(state));
        Assert.True(FailoverStateFormat.TryDecode(whole, out var stored));
        Assert.Equal(state.Events, stored.Events);
        Assert.True(FailoverStateFormat.TryDecode(old, out var derived));
        Assert.Equal([0, EventMarks.LossAccepted, 0], derived.Events.Select(e => e.Marks));
        Assert.Equal(old, FailoverStateFormat.Encode(derived));

        whole[^1] = 32;
        Assert.True(FailoverStateFormat.TryDecode(whole, out stored));
        Assert.Equal(EventMarks.ForHealth, stored.Events[^1].Marks);
    }

    [Fact]
    public void Snapshot_with_failover_state()
    {
        var restored = Machines.Restored(Golden("snapshot_v3"));
        Assert.Equal((9L, 1), (restored.Failover?.Revision, restored.Failover?.Primary));
        Assert.Equal(3, restored.DataVersion);
        AssertGolden("snapshot_v3", restored.Snapshot());
        Assert.Null(Machines.Restored(Golden("snapshot_v2")).Failover);
    }

    private static Command Decoded(string name, int version)
    {
        byte[] bytes = Golden($"{name}_v{version}");
        Assert.Equal(CommandDecodeStatus.Ok, Command.TryDecode(bytes, out var command));
        Assert.Equal(version == 1 ? default : Id, command.Id);
        return command;
    }

    private static void AssertGolden(string name, byte[] actual) =>
        Assert.Equal(Convert.ToHexStringLower(Golden(name)), Convert.ToHexStringLower(actual));

    private static byte[] Golden(string name) => Convert.FromHexString(
        File.ReadAllText(Path.Combine(AppContext.BaseDirectory, "golden", name + ".hex"))
            .ReplaceLineEndings(""));
}

// Where committed entries are applied: a batch of small ones by the thread that learns of the
// commit, which may be the log's writer, everything else by the applier's own.
// Threading: one test. Failure: assertions.
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Core;
using PgRaft.Core.Commands;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class ApplierTests
{
    private static readonly byte[] SmallPut = CommandEncoder.KvPut("key"u8, "value"u8);

    [Fact]
    public async Task A_batch_of_small_entries_is_applied_by_who_commits() =>
        Assert.True(await IsAppliedHereAsync([.. Enumerable.Repeat(SmallPut, 256)]));

    [Fact]
    public async Task Many_entries_are_applied_elsewhere() =>
        Assert.False(await IsAppliedHereAsync([.. Enumerable.Repeat(SmallPut, 257)]));

    [Fact]
    public async Task A_large_value_is_applied_elsewhere() =>
        Assert.False(await IsAppliedHereAsync(CommandEncoder.KvPut("key"u8, new byte[100_000])));

    [Fact]
    public async Task A_compaction_is_applied_elsewhere() =>
        Assert.False(await IsAppliedHereAsync(SmallPut, CommandEncoder.KvCompact(1)));

    [Fact]
    public async Task Nothing_is_applied_after_the_end()
    {
        await using var fixture = new LogFixture();
        await ReceiveAsync(fixture, SmallPut);
        await fixture.Applier.DisposeAsync();
        fixture.Applier.Commit(1);
        Assert.Equal(0, fixture.Machine.AppliedIndex);
    }

    // Sent again it would be refused, as not newer than what is there.
    [Fact]
    public async Task What_fails_once_a_snapshot_has_its_name_ends_the_node()
    {
        await using var fixture = new LogFixture();
        var later = new StateMachine();
        later.Skip(1, 1);

        await Assert.ThrowsAsync<InvalidDataException>(() => fixture.Applier.InstallAsync(
            () =>
            {
                fixture.Applier.WriteSnapshot(later.Capture());
                return Task.CompletedTask;
            },
            () => throw new InvalidDataException()));

        Assert.IsType<InvalidDataException>(fixture.Failure);
    }

    // A node that is added to a cluster of pgraft.initial_cluster has no configuration at first.
    [Fact]
    public async Task No_snapshot_is_taken_before_a_configuration_is_applied()
    {
        await using var fixture = new LogFixture();
        fixture.Configurations.Reset(0, Configuration.Empty);
        fixture.Runtime = fixture.Runtime with { SnapshotIntervalEntries = 5 };
        var members = LogFixture.VotersOf(1, 2);
        await ReceiveAsync(fixture, [.. Enumerable.Repeat(SmallPut, 5)]);
        await fixture.ReceiveAsync(new LogRecord(6, 1, EntryKind.Configuration, members.Bytes));
        await fixture.CommitAsync(5);
        await fixture.Applier.WaitAppliedAsync(5, TestCluster.Limit);

        var refusal = await Assert.ThrowsAsync<PgraftException>(
            () => fixture.Applier.SnapshotAsync(TestCluster.Limit));
        await fixture.CommitAsync(6);

        Assert.Equal(StatusCode.WrongState, refusal.Code);
        await TestCluster.UntilAsync(() => fixture.Snapshots.Current is not null);
        Assert.Equal(members.Bytes.ToArray(), fixture.Snapshots.Current!.Configuration.ToArray());
    }

    private static async Task<bool> IsAppliedHereAsync(params byte[][] commands)
    {
        // The loop starts after the commit, because its first run would compete for the batch.
        await using var fixture = new LogFixture(startsApplier: false);
        await ReceiveAsync(fixture, commands);
        int committer = 0;
        bool wasHere = false;
        fixture.Applier.Applied += () =>
            wasHere |= Environment.CurrentManagedThreadId == Volatile.Read(ref committer);

        Volatile.Write(ref committer, Environment.CurrentManagedThreadId);
        fixture.Applier.Commit(commands.Length);
        Volatile.Write(ref committer, 0);
        fixture.Applier.Start();

        await fixture.Applier.WaitAppliedAsync(commands.Length, TestCluster.Limit);
        Assert.Equal(commands.Length, fixture.Machine.AppliedIndex);
        return wasHere;
    }

    private static ValueTask ReceiveAsync(LogFixture fixture, params byte[][] commands)
    {
        fixture.Log.ObserveTerm(1);
        return fixture.ReceiveAsync(
            [.. commands.Select((c, i) => new LogRecord(i + 1, 1, EntryKind.Command, c))]);
    }
}

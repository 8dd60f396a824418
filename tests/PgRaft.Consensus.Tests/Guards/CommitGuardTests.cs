// What a leader's log takes for committed when the replicator says so, and what it does not: the
// term or the members may have changed since the answers were counted.
// Threading: one log a test. Failure: errors reach the test.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Core.Commands;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class CommitGuardTests
{
    [Fact]
    public async Task An_entry_is_committed_once_it_is_on_this_nodes_disk()
    {
        await using var fixture = new LogFixture();
        await fixture.Log.ObserveTermAsync(1);
        fixture.Gate.Close();
        await ProposeAsync(fixture, 1);
        await fixture.Gate.SyncWaits.WaitAsync(TestCluster.Limit);

        Commit(fixture, 1, 1);
        Assert.Equal(0, fixture.Log.CommitIndex);

        fixture.Gate.Open();
        await fixture.Log.Records.WaitDurableAsync(1);
        Commit(fixture, 1, 1);
        Assert.Equal(1, fixture.Log.CommitIndex);
        await fixture.Applier.WaitAppliedAsync(1, TestCluster.Limit);
    }

    // A majority can have an entry of an earlier term, and lose it again: Ongaro 2014, figure 3.7.
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task An_entry_of_an_earlier_term_is_committed_with_one_of_the_leaders_only(
        long term)
    {
        await using var fixture = new LogFixture();
        await fixture.Log.ObserveTermAsync(1);
        await ProposeAsync(fixture, 1);
        await fixture.Log.ObserveTermAsync(2);
        await ProposeAsync(fixture, 2);
        await fixture.Log.Records.WaitDurableAsync(2);

        Commit(fixture, term, 1);
        Assert.Equal(0, fixture.Log.CommitIndex);

        Commit(fixture, 2, 2);
        Assert.Equal(2, fixture.Log.CommitIndex);
    }

    [Fact]
    public async Task What_was_counted_in_a_term_is_not_committed_in_the_next()
    {
        await using var fixture = await WithOneEntryAsync();
        await fixture.Log.ObserveTermAsync(2);

        Commit(fixture, 1, 1);
        Assert.Equal(0, fixture.Log.CommitIndex);
    }

    // The majority was one of other members.
    [Fact]
    public async Task Only_the_members_of_the_newest_configuration_commit()
    {
        await using var fixture = await WithOneEntryAsync();
        var before = fixture.Configurations.Latest.Configuration;
        fixture.Configurations.Append(
            1, 1, Configuration.Found(1, [new MemberAddress(1, "127.0.0.1", 1)]));

        fixture.Log.Commit(1, before, 1);
        Assert.Equal(0, fixture.Log.CommitIndex);

        Commit(fixture, 1, 1);
        Assert.Equal(1, fixture.Log.CommitIndex);
    }

    // The thread may be the one that reads what all members answer.
    [Fact]
    public async Task A_commit_does_not_keep_its_thread_while_a_disk_hangs()
    {
        await using var fixture = await WithOneEntryAsync();
        fixture.TermGate.Close();
        var voting = fixture.Engine.UpdateVotedForAsync(
            MemberId.FromNodeId(LogFixture.SelfId), TestCluster.Limit).AsTask();
        await fixture.TermGate.SyncWaits.WaitAsync(TestCluster.Limit);

        await CommitOnOtherThreadAsync(fixture);
        Assert.Equal(0, fixture.Log.CommitIndex);
        Assert.False(voting.IsCompleted);

        // The term is the same.
        fixture.TermGate.Open();
        await voting;
        await fixture.Log.WaitCommittedAsync(1, TestCluster.Limit);
    }

    [Fact]
    public async Task A_commit_that_waited_for_a_new_term_to_be_written_comes_too_late()
    {
        await using var fixture = await WithOneEntryAsync();
        var writing = await fixture.WriteTermAsync(2);
        await CommitOnOtherThreadAsync(fixture);
        fixture.TermGate.Open();
        await writing;

        // What waits for the log has it before or after this; the term is another in any case.
        await ProposeAsync(fixture, 2);
        await fixture.Log.Records.WaitDurableAsync(2);
        Assert.Equal(0, fixture.Log.CommitIndex);
    }

    [Fact]
    public async Task Entries_gather_while_writers_are_many()
    {
        await using var fixture = await WithOneEntryAsync();
        fixture.Log.Gathers = () => true;

        await ProposeAsync(fixture, 1);

        await Storage.LogFixture.NotWrittenAfterAsync(fixture.Log.Records, 1);
    }

    private static async Task<LogFixture> WithOneEntryAsync()
    {
        var fixture = new LogFixture();
        await fixture.Log.ObserveTermAsync(1);
        await ProposeAsync(fixture, 1);
        await fixture.Log.Records.WaitDurableAsync(1);
        return fixture;
    }

    private static async Task ProposeAsync(LogFixture fixture, long term) =>
        Assert.NotNull(await fixture.ProposeAsync(term, CommandEncoder.KvPut("k"u8, "v"u8)));

    private static void Commit(LogFixture fixture, long term, long index) =>
        fixture.Log.Commit(term, fixture.Configurations.Latest.Configuration, index);

    private static Task CommitOnOtherThreadAsync(LogFixture fixture) =>
        Task.Run(() => Commit(fixture, 1, 1), TestCluster.Limit).WaitAsync(TestCluster.Limit);
}

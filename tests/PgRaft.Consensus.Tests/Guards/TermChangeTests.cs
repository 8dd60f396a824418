// A node that leads again while a message of its earlier leadership is still under way.
//
// Threading: one leader, its member is played. Failure: the deadline of a wait.
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class TermChangeTests
{
    // More than the log keeps in memory.
    private const int Entries = 7;
    private const int EntryBytes = 1024 * 1024;

    // Both are held when they read what the member lacks.
    [Fact]
    public async Task Messages_of_two_terms_do_not_mix()
    {
        int reads = 0;
        await using var fixture = new LogFixture(gate: new GatedIo
        {
            Holds = (operation, _) =>
                operation == IoOperation.Read && Interlocked.Increment(ref reads) > 0,
        });
        fixture.Log.ObserveTerm(1);
        for (int i = 1; i <= Entries; i++)
        {
            await fixture.ReceiveAsync(EntryOf(i));
        }

        await using var member = new FakeFollower();
        var link = await member.StartAsync(fixture);
        fixture.Gate.Close();
        await fixture.LeadAsync(2, link);
        await TestCluster.UntilAsync(() => Volatile.Read(ref reads) == 1);
        fixture.Loop.Post(new SteppedDown());
        await fixture.LeadAsync(3, link);
        await TestCluster.UntilAsync(() => Volatile.Read(ref reads) == 2);
        fixture.Gate.Open();

        await TestCluster.UntilAsync(() => member.In(3).MatchIndex == Entries + 2);
        var taken = member.Taken.Where(r => r.Kind == EntryKind.Command).ToArray();
        Assert.All(taken, entry => Assert.Equal(entry.Index, entry.Payload.Span[0]));
        Assert.All(taken, entry => Assert.Equal(EntryBytes, entry.Payload.Length));
        Assert.Equal(
            Enumerable.Range(1, Entries), taken.Select(r => (int)r.Index).Distinct());
    }

    private static LogRecord EntryOf(int index)
    {
        byte[] payload = new byte[EntryBytes];
        payload[0] = (byte)index;
        return new LogRecord(index, 1, EntryKind.Command, payload);
    }
}

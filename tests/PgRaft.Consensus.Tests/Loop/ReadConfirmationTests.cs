// Which answers of a majority confirm a read.
// Threading: none. Failure: asserts.
using PgRaft.Consensus.Loop;
using Xunit;

namespace PgRaft.Consensus.Tests.Loop;

public sealed class ReadConfirmationTests
{
    [Fact]
    public void A_read_is_confirmed_by_what_was_sent_after_it_was_asked_for()
    {
        var reads = new ReadConfirmations();
        var early = reads.Add(askedAt: 10);
        var late = reads.Add(askedAt: 20);

        reads.ConfirmedSince(9);
        Assert.False(early.IsCompleted);

        reads.ConfirmedSince(10);
        Assert.True(early.IsCompletedSuccessfully);
        Assert.False(late.IsCompleted);
    }
}

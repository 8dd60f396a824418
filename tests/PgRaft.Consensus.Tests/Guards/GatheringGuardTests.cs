// Entries of many clients, which a leader writes in batches.
// Threading: one log a test. Failure: asserts.
using PgRaft.Core.Commands;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class GatheringGuardTests
{
    [Fact]
    public async Task A_command_gathers_while_writers_are_many()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        await ProposeAsync(fixture);
        await fixture.Log.Records.WaitDurableAsync(1);
        fixture.Log.Gathers = () => true;

        await ProposeAsync(fixture);

        await Storage.LogFixture.NotWrittenAfterAsync(fixture.Log.Records, 1);
    }

    private static async Task ProposeAsync(LogFixture fixture) =>
        Assert.NotNull(await fixture.ProposeAsync(1, CommandEncoder.KvPut("k"u8, "v"u8)));
}

// When management begins, and what an operator is told until then.
using PgRaft.Core;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class FoundingTests
{
    [Fact]
    public async Task Management_begins_once_every_member_has_reported()
    {
        await using var script = new ScriptedLeader(null);

        await script.HearAsync(script.Primary(1), script.Standby(2));

        Assert.Contains("not every member", Reason(script), StringComparison.Ordinal);

        await script.HearAsync(script.Standby(3));

        Assert.Equal(1, script.Leader.RequireManaged().Primary);
    }

    [Fact]
    public async Task Management_does_not_begin_without_exactly_one_primary()
    {
        await using var script = new ScriptedLeader(null);

        await script.HearAsync(script.Primary(1), script.Primary(2), script.Standby(3));

        Assert.Contains("2 of the servers", Reason(script), StringComparison.Ordinal);
    }

    private static string? Reason(ScriptedLeader script) =>
        Assert.Throws<PgraftException>(script.Leader.RequireManaged).Detail;
}

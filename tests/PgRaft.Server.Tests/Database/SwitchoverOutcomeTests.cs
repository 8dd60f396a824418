// A switchover succeeds only if the primary is one that was asked for.
using PgRaft.Core;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class SwitchoverOutcomeTests
{
    [Theory]
    [InlineData(2, 2, true)]
    [InlineData(2, 3, false)]
    [InlineData(0, 3, true)]
    [InlineData(0, 1, false)]
    public async Task It_fails_if_another_server_is_appointed(int target, int best, bool succeeds)
    {
        await using var script = new ScriptedLeader(ScriptedLeader.Running);
        await script.HearAsync(script.Primary(1, 2, 3), script.Standby(2), script.Standby(3));
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(30));

        var order = script.Operator.SwitchOverAsync(target, limit.Token);
        await script.HearAsync(script.Primary(1, 2, 3) with { IsDrained = true });
        await script.HearAsync(
        [
            .. Enumerable.Range(1, 3).Select(
                id => script.Promise(id, 100) with { Priority = id == best ? 1 : 0 }),
        ]);
        await script.HearAsync(script.Primary(best));

        var error = await Record.ExceptionAsync(() => order);
        Assert.Equal(best, script.State.Primary);
        Assert.Equal(
            succeeds ? null : $"Node {best} is the primary now.",
            ((PgraftException?)error)?.Detail);
    }
}

// A command that needs the primary, while a cluster of two voters lacks one of them. That is how
// such a cluster looks after a switchover, until the former primary has restarted.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class AbsentPrimaryTests : ProgramTest
{
    [Fact]
    public async Task A_command_waits_for_the_majority_and_says_what_is_unknown()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);
        await second.CrashAsync();
        await Poll.UntilAsync(
            "the permit has ended", () => first.TrySqlAsync("SELECT 1"), answer => answer != "1");

        await first.ExpectAsync(4, "the primary is unknown, because no leader answers", "token");

        // A terminal is told of the wait as soon as it is longer than a new leader would need.
        string screen = $"{first.Root}/screen";
        File.WriteAllText(screen, "");
        var token = Command.TryRunAsync(
            "sh", "-c", "SHELL=/bin/sh script -qfec \"$0\" \"$1\"",
            $"{Site.Program} token -D {first.Data}", screen);
        await Poll.UntilAsync(
            "it waits", () => token.IsCompleted || File.ReadAllText(screen).Contains("Waiting"));
        await second.PgCtlAsync("start");
        var result = await token;
        Assert.True(result.Status == 0 && result.Output.Contains("pgraft join"), result.Output);
    }
}

// pgraft status reads several views, and the cluster can change between two of them.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class StatusTests : ProgramTest
{
    [Fact]
    public async Task The_state_is_unknown_if_the_leader_is_lost_after_its_last_word()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);

        // A member repeats the leader's last word for a second. Here it does so for good.
        await first.SqlAsync("""
            CREATE TABLE last_word AS TABLE pgraft.database;
            UPDATE last_word SET state = 'healthy', takes_writes = true, survives = 'no loss';
            CREATE OR REPLACE VIEW pgraft.database AS TABLE last_word
            """);
        await first.AwaitHealthyAsync();

        await second.CrashAsync();

        await first.AwaitAsync(4, "As far as node 1 knows", "status");
        string printed = await first.ExpectAsync(4, "\"state\":\"unknown\"", "status", "--json");
        Assert.Contains("\"reason_code\":\"no_leader\"", printed);
        Assert.Contains("\"takes_writes\":null", printed);
        Assert.Contains("\"survives\":null", printed);
    }
}

// The verbs that operate a cluster, one after another on one that has been lived in. Restores,
// removals, copies, changes of the primary and init have their own tests on it.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class LivedInVerbTests : LivedInTest
{
    [Fact]
    public async Task The_application_keeps_its_rows_through_each_verb()
    {
        var primary = await StartLivedInAsync(3);
        var (first, third) = (Sites[0], Sites[2]);
        await first.ExpectAsync(0, "", "config", "set", "pg_stat_statements.track=all");
        await first.ExpectAsync(0, "", "hba", "add", "host shop clerk 192.0.2.0/24 reject");
        await first.AwaitHealthyAsync();
        await third.ExpectAsync(0, "The rotation has finished", "rotate");
        await InsertAsync(primary, 2);
        await primary.ExpectAsync(0, "is complete", "backup");
        await first.AwaitHealthyAsync();
        await first.ExpectAsync(0, "Node 1 is at 127.0.0.31", "move", "--address", "127.0.0.31");
        await first.AwaitHealthyAsync();
        await AwaitPooledRowsAsync("1 2");

        await first.ExpectAsync(0, "has finished", "restart");
        await first.AwaitHealthyAsync();

        await Task.WhenAll(first.CrashAsync(), primary.CrashAsync());
        await third.AwaitAsync(4, "run \"pgraft recover\"", "status");
        await third.AwaitAsync(0, "runs with this server alone", "recover");

        await InsertAsync(third, 3);
        await AwaitPooledRowsAsync("1 2 3");
        Assert.Equal($"{Preloaded},pgraft|all", await third.SqlAsync("""
            SELECT current_setting('shared_preload_libraries'),
                current_setting('pg_stat_statements.track')
            """));

        // Then everything is lost.
        await ArchiveAsync(third);
        await third.CrashAsync();
        var spare = await NewUnusedHostAsync();
        await spare.ExpectAsync(0, "runs with this server alone", RestoreOn(spare));
        await InsertAsync(spare, 4);
        Assert.Equal("1 2 3 4", await RowsAsync(spare));
    }
}

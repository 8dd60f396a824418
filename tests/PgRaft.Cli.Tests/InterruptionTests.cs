// init, join and undo are killed after each change that they make, and run again.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class InterruptionTests : ProgramTest
{
    [Fact]
    public async Task Init_and_join_continue_after_each_step()
    {
        var (first, second) = (await NewSiteAsync(), await NewSiteAsync());
        await first.CreateDatabaseAsync();
        await second.CreateDatabaseAsync(mark: 2);

        Assert.InRange(await first.CutAtEachStepAsync(first.Init), 12, 30);
        string[] join = [.. second.Join(await first.JsonAsync("token")), "--replace"];
        Assert.InRange(await second.CutAtEachStepAsync(join), 55, 130);

        Assert.Equal("1", await second.SqlAsync("TABLE t"));
        Assert.Equal("1\n2", await first.SqlAsync("SELECT node_id FROM pgraft.nodes ORDER BY 1"));
        Assert.Single(second.OldData);
        Assert.Empty(Directory.GetDirectories(second.Data, "pgraft.partial*"));
        Assert.Equal(
            File.ReadAllText($"{first.Data}/pg_hba.conf"),
            File.ReadAllText($"{second.Data}/pg_hba.conf"));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task Init_join_and_reinit_continue_after_each_flush()
    {
        var (first, second) = (await NewSiteAsync(), await NewSiteAsync());
        await first.CreateDatabaseAsync();
        await second.CreateDatabaseAsync(mark: 2);

        Assert.InRange(await first.CutAtEachFlushAsync(first.Init), 20, 90);
        var invitation = await first.JsonAsync("token");
        await second.CutAtEachFlushAsync([.. second.Join(invitation), "--replace"]);
        await JoinAsync(invitation);
        await first.AwaitHealthyAsync();
        await second.SqlAsync("ALTER SYSTEM SET work_mem = '7MB'");
        Assert.InRange(await second.CutAtEachFlushAsync("reinit"), 45, 150);

        await first.AwaitHealthyAsync();
        Assert.Equal(
            "7MB|1", await second.SqlAsync("SELECT current_setting('work_mem'), i FROM t"));
    }

    [Fact]
    public async Task A_join_that_is_undone_leaves_the_old_database_and_the_cluster_as_before()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await NewSiteAsync();
        await second.CreateDatabaseAsync(mark: 2);
        string before = second.Configuration();
        string[] join = [.. second.Join(invitation), "--replace"];

        foreach (string step in
            (string[])["secret", "base", "standby.signal", "backup_label", "setup.jsonAdding"])
        {
            await second.CutAsync(step, join);
            await second.ExpectAsync(3, "another --zone", [.. join, "--zone", "B"]);
            await second.CutAtEachStepAsync("undo");

            Assert.Equal(("2", before), (await second.SqlAsync("TABLE t"), second.Configuration()));
            Assert.Equal([second.Data], Directory.GetDirectories(second.Root));
            Assert.Equal("1", await first.SqlAsync("SELECT count(*) FROM pgraft.nodes"));
        }
    }

    [Fact]
    public async Task Data_that_was_put_there_meanwhile_is_neither_replaced_nor_deleted()
    {
        var (_, invitation) = await NewClusterAsync();
        var second = await NewSiteAsync();
        await second.CutAsync("setup.jsonCopying", second.Join(invitation));
        File.WriteAllText($"{second.Data}/dump.sql", "");
        await second.ExpectAsync(5, "dump.sql\" is in the way", second.Join(invitation));
        await second.ExpectAsync(0, "taken back", "undo");
        File.Move($"{second.Data}/dump.sql", $"{second.Root}/dump.sql");

        await second.CutAsync("setup.jsonStarting", second.Join(invitation));
        File.Delete($"{second.Data}/standby.signal");

        await second.ExpectAsync(3, "no longer the copy", "undo");
        await second.ExpectAsync(5, "no longer", second.Join(invitation));
        Assert.True(File.Exists($"{second.Data}/global/pg_control"));
    }
}

// Changing a cluster that runs: its primary, a server's data, and its members.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class OperationTests : LivedInTest
{
    [Fact]
    public async Task A_standby_is_copied_again_and_replaced_with_a_command_each()
    {
        var primary = await StartLivedInAsync(2);
        var standby = Sites[0];
        await standby.ExpectAsync(3, "cannot be spared", "reinit");
        var third = await AddAsync(await standby.JsonAsync("token"));
        await primary.AwaitHealthyAsync();
        await primary.ExpectAsync(3, "is the primary", "reinit");
        await third.ExpectAsync(3, "is node 3", "undo");
        await third.SqlAsync("ALTER SYSTEM SET work_mem = '7MB'");
        File.CreateSymbolicLink($"{third.Data}/pg_tblspc/1", $"{third.Data}/base");
        await third.ExpectAsync(3, "cannot be replaced", "reinit");
        File.Delete($"{third.Data}/pg_tblspc/1");

        await third.CutAsync("setup.jsonCopying", ["reinit"]);
        await third.ExpectAsync(0, "taken back", "undo");
        Assert.Empty(third.OldData);
        await third.CutAsync("setup.jsonPlacing", ["reinit"]);
        await third.ExpectAsync(3, "again to finish", "undo");
        await third.ExpectAsync(0, "Node 3 follows", "reinit");
        Assert.Equal("7MB", await third.SqlAsync("SHOW work_mem"));
        Assert.True(File.Exists($"{Assert.Single(third.OldData)}/global/pg_control"));

        await third.CrashAsync();
        Directory.Delete(third.Data, recursive: true);
        await third.ExpectAsync(0, "Node 3 follows", "reinit");
        Assert.Equal(
            "3|1", await third.SqlAsync("SELECT current_setting('pgraft.node_id'), i FROM t"));

        await standby.ExpectAsync(0, "Node 3 is removed", "remove", "node 3");
        await third.ExpectAsync(3, "--replace", third.Join(Invitation));
        await third.AwaitAsync(0, "has joined", [.. third.Join(Invitation), "--replace"]);
        Assert.True(Directory.Exists($"{Directory.GetDirectories(third.Home, "old.*")[0]}/raft"));
        await primary.AwaitHealthyAsync();
        await AssertOrdersAsync(primary, third);
    }

    private static async Task AssertOrdersAsync(Site primary, Site standby)
    {
        await primary.ExpectAsync(3, "switchover", "remove", "2");
        await primary.ExpectAsync(2, "9", "switchover", "--to", "9");
        await primary.ExpectAsync(2, "pgraft failover --help", "failover", "1");
        await primary.ExpectAsync(0, "Node 3 is the primary", "switchover", "--to", "3");
        Assert.DoesNotContain("=/dev/null", await standby.EnvironmentAsync());
        await primary.AwaitHealthyAsync();
        await primary.ExpectAsync(0, "paused until", "pause", "10", "min");
        await primary.AwaitAsync(6, "maintenance", "status");
        await standby.CrashAsync();
        await standby.AwaitAsync(4, "no primary", "status");
        Assert.InRange((int)(await standby.JsonAsync("failover"))["primary_id"]!, 1, 2);
        await standby.ExpectAsync(0, "is on", "resume");
        await standby.AwaitAsync(6, "degraded", "status");
    }
}

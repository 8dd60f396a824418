// pgraft adopt and its undo are killed after each change that they make, and run again.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class AdoptInterruptionTests : AdoptionTest
{
    [Fact]
    public async Task Servers_without_pgraft_continue_after_each_step_or_are_as_before()
    {
        var (primary, standby) = await NewPairAsync();
        string[] first = ["adopt", .. primary.Init[1..]];
        await standby.ExpectAsync(3, "on the primary first", "adopt");

        Assert.InRange(await primary.CutAtEachStepAsync(first), 12, 35);
        string[] adopt =
            [.. AdoptCommand(await primary.JsonAsync(first)), "--raft-port", $"{standby.RaftPort}"];
        await AwaitStreamingAsync(standby);
        string[] before = [.. standby.Configuration().Split('\n').Order()];
        await standby.CutAsync("setup.jsonAdding", adopt);
        await standby.CutAtEachStepAsync("undo");
        Assert.Equal(before, standby.Configuration().Split('\n').Order());
        await AwaitSqlAsync(standby, "SELECT slot_name FROM pg_stat_wal_receiver", "former");
        Assert.InRange(await standby.CutAtEachStepAsync(adopt), 12, 40);

        Assert.Equal("1\n2", await primary.SqlAsync("SELECT node_id FROM pgraft.nodes ORDER BY 1"));
        Assert.Equal(
            "pgraft_2", await primary.SqlAsync("SELECT slot_name FROM pg_replication_slots"));
        Assert.Empty(standby.OldData);
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task Members_continue_after_each_flush_or_are_as_before()
    {
        var sites = await NewHandMadeClusterAsync();
        var first = sites[0];
        foreach (string step in (string[])["setup.jsonPreparing", "raft", "postgresql.conf"])
        {
            await first.CutAsync(step, ["adopt"]);
            await first.CutAtEachStepAsync("undo");

            await first.AwaitHealthyAsync();
            Assert.Equal($"f|{first.Root}/votes|", await first.SqlAsync(
                "SELECT pg_is_in_recovery(), current_setting('pgraft.data_dir'), "
                    + "to_regrole('pgraft_replicator')"));
            Assert.False(Directory.Exists(first.Home));
        }

        Assert.InRange(await first.CutAtEachFlushAsync("adopt"), 20, 90);
        string[] adopt = AdoptCommand(await first.JsonAsync("adopt"));
        await sites[1].CutAtEachFlushAsync(adopt);
        await sites[2].CutAtEachFlushAsync(adopt);

        await first.AwaitHealthyAsync();
        foreach (var site in sites)
        {
            Assert.Equal("off|1", await site.SqlAsync(
                "SELECT current_setting('pgraft.previous_security'), i FROM t"));
        }
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task Servers_without_pgraft_continue_after_each_flush()
    {
        var (primary, standby) = await NewPairAsync();
        string[] first = ["adopt", .. primary.Init[1..]];

        Assert.InRange(await primary.CutAtEachFlushAsync(first), 20, 90);
        await AwaitStreamingAsync(standby);
        var invitation = await primary.JsonAsync(first);
        await standby.CutAtEachFlushAsync(
            [.. AdoptCommand(invitation), "--raft-port", $"{standby.RaftPort}"]);

        Assert.Equal("1\n2", await primary.SqlAsync("SELECT node_id FROM pgraft.nodes ORDER BY 1"));
    }
}

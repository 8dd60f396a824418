// pgraft remove --here leaves nothing of the membership on a host, and never a second primary.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class RemovalTests : LivedInTest
{
    [Fact]
    public async Task A_cluster_is_taken_apart_host_by_host_and_its_last_server_goes_on_alone()
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, witness) = (await JoinAsync(invitation), await NewSiteAsync());
        string[] join = [.. witness.Join(invitation), "--witness"];
        await witness.CutAsync("witness.conf", join);
        await witness.ExpectAsync(2, "\"pgraft join --witness\"", "status");
        await witness.ExpectAsync(0, "has joined", join);
        await first.ExpectAsync(2, "NODE or --here", "remove");
        await first.ExpectAsync(3, "primary", "remove", "--here");
        await first.ExpectAsync(3, "is the primary", "remove", "--here", "--check");
        await first.ExpectAsync(3, "is the primary", "remove", "1", "--check");
        await first.ExpectAsync(3, "is the primary", "remove", "1");
        Assert.DoesNotContain("pgraft remove", await first.ExpectAsync(0, "", "history"));
        await first.ExpectAsync(3, "no command is unfinished", "undo");
        await witness.ExpectAsync(3, "pgraft remove 3", "remove", "--here");
        await first.AwaitHealthyAsync();

        await first.ExpectAsync(0, "remove --here", "remove", "3");
        await witness.AwaitAsync(0, "Nothing was changed", "remove", "--here", "--check");
        await witness.AwaitAsync(0, "is removed", "remove", "--here");
        await second.CutAtEachStepAsync("remove", "--here");

        Assert.False(Directory.Exists(witness.Data));
        Assert.Equal("1", await first.SqlAsync("SELECT count(*) FROM pgraft.nodes"));
        Assert.False(File.Exists($"{second.Data}/postmaster.pid"));
        await second.PgCtlAsync("start");
        Assert.Equal("t", await second.SqlAsync("SELECT pg_is_in_recovery()"));

        await first.ExpectAsync(0, "runs without pgraft", "remove", "--here");

        await first.SqlAsync("INSERT INTO t VALUES (2)");
        Assert.Equal("", await first.SqlAsync("SELECT to_regrole('pgraft_replicator')"));
        foreach (var site in (Site[])[first, second])
        {
            Assert.Equal("", await site.SqlAsync("SHOW shared_preload_libraries"));
            Assert.DoesNotContain("pgraft.", site.Configuration());
            Assert.False(File.Exists($"{site.Home}/secret"));
        }

        await first.ExpectAsync(0, "pgraft join", first.Init);
    }

    // The server shows the leader's last word for as long as a permit lasts, which is 2 s at most.
    [Fact]
    public async Task A_command_asks_a_member_as_soon_as_its_own_server_knows_of_its_removal()
    {
        var (first, invitation) = await NewClusterAsync();
        await first.SqlAsync("SELECT pgraft_configure_failover(failover_after => '5 s')");
        var second = await JoinAsync(invitation);
        await second.AwaitAsync(6, "standby  sync", "status");

        await first.ExpectAsync(0, "remove --here", "remove", "2");
        await Poll.UntilAsync(
            "the server knows of its removal",
            () => second.SqlAsync("SELECT worker FROM pgraft.health"), state => state == "REMOVED");

        var status = await second.TryRunAsync(["status", "--json"]);
        Assert.Matches("\"seen_by\": ?1\\b", status.Output);
    }

    [Fact]
    public async Task The_users_libraries_and_slots_stay_and_no_secret_or_role_does()
    {
        var last = await StartLivedInAsync(2);
        string earlier = $"{last.Home}/old.20260301-020000";
        await last.SqlAsync($"COPY (SELECT) TO PROGRAM 'mkdir {earlier}; cat >{earlier}/secret'");
        await Sites[0].ExpectAsync(0, "removed and stopped", "remove", "--here");
        await last.ExpectAsync(0, "Backups have ended", "backup", "end");

        await last.CutAtEachStepAsync("remove", "--here");

        Assert.Equal($"{Preloaded}|lagging|pgraft_admin pgraft_monitor", await last.SqlAsync("""
            SELECT current_setting('shared_preload_libraries'),
                (SELECT string_agg(slot_name, ' ') FROM pg_replication_slots),
                (SELECT string_agg(rolname, ' ' ORDER BY rolname) FROM pg_roles
                WHERE rolname ~ '^pgraft')
            """));
        Assert.False(Directory.Exists(earlier));

        // The first host's own file has the list, and a later change there must count.
        Assert.DoesNotContain(
            "preload", File.ReadAllText($"{Sites[0].Data}/postgresql.auto.conf"));
    }

    [Fact]
    public async Task A_primary_that_was_removed_while_it_was_down_starts_only_as_a_standby()
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, third) = (await JoinAsync(invitation), await JoinAsync(invitation));
        await first.AwaitAsync(0, "any one server", "status");
        await first.CrashAsync();
        await second.AwaitAsync(6, "takes writes", "status");
        await third.AwaitAsync(0, "is removed", "remove", "1");

        await first.ExpectAsync(0, "removed and stopped", "remove", "--here");

        await first.PgCtlAsync("start");
        Assert.Equal("t", await first.SqlAsync("SELECT pg_is_in_recovery()"));
    }
}

// What a rewind or a copy needs: it is checked beforehand, and a copy replaces a rewind that fails.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class RejoinNeedsTests : ServerTest
{
    [Fact]
    public async Task Missing_settings_grants_and_access_are_found_beforehand()
    {
        var cluster = await ManagedCluster.StartAsync(
            configure: s => s.Settings["max_slot_wal_keep_size"] = "-1");
        Keep(cluster.Servers);
        var primary = cluster.Servers[1];
        await FoundAsync(primary, "max_slot_wal_keep_size warning");
        await primary.ExecuteAsync("CREATE ROLE follower LOGIN REPLICATION");
        primary.Settings["max_slot_wal_keep_size"] = "10GB";
        primary.Settings["pgraft.replication_conninfo"] = "'user=follower'";
        primary.Settings["full_page_writes"] = "off";
        primary.Settings["restart_after_crash"] = "off";
        primary.Settings["synchronous_commit"] = "local";
        await primary.ReloadAsync();

        await FoundAsync(primary, "full_page_writes warning");
        await FoundAsync(primary, "max_slot_wal_keep_size ", isFound: false);
        await FoundAsync(primary, "restart_after_crash critical");
        await FoundAsync(primary, "synchronous_commit warning");
        await FoundAsync(primary, "replication warning .* node 2 .*pg_ls_dir");

        await primary.ExecuteAsync(await primary.ScalarAsync<string>(
            "SELECT substring(advice FROM 'GRANT.*') FROM pgraft.settings_check "
            + "WHERE advice LIKE '%GRANT EXECUTE%' LIMIT 1"));
        await FoundAsync(primary, "replication ", isFound: false);

        await primary.ExecuteAsync("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC");
        await FoundAsync(primary, "replication critical .* node 2 .*permission denied");
        await CheckOverriddenAsync(primary);
    }

    [Fact]
    public async Task A_server_that_cannot_become_a_standby_says_why()
    {
        // Node 3 may get a last record that node 2 lacks. It is then rewound, and goes first.
        var cluster = await ManagedCluster.StartAsync(configure: s =>
        {
            s.Settings["restart_after_crash"] = s.NodeId == 1 ? "off" : "on";
            s.Settings["log_min_messages"] = "warning";
        });
        Keep(cluster.Servers);
        var (old, next) = (cluster.Servers[1], cluster.Servers[2]);

        await next.ExecuteAsync("SELECT pgraft_switchover(2)");

        await old.WaitForLogAsync(@"\[2064\].*restart_after_crash is off", TimeSpan.FromMinutes(1));
        await Poll.UntilAsync(
            "the cluster shows the reason",
            () => next.ScalarAsync<bool>(
                "SELECT EXISTS (SELECT FROM pgraft.cluster "
                + "WHERE node_id = 1 AND note LIKE 'restart_after_crash is off%')"));
        Assert.Single(LogEvents.Of(old), e => e.Text.Contains("restart_after_crash is off, so"));

        old.Settings["restart_after_crash"] = "on";
        await old.ReloadAsync();
        await cluster.FollowedAsync(next, TimeSpan.FromSeconds(60));
    }

    [Fact]
    [Trait("Category", "versions")]
    public async Task A_mistyped_pg_hba_conf_ends_no_server_at_a_crash_or_a_rewind()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[3]);
        var token = TestContext.Current.CancellationToken;
        string file = Path.Combine(standby.DataDirectory, "pg_hba.conf");
        string rules = await File.ReadAllTextAsync(file, token);
        await File.AppendAllTextAsync(file, "hots all all samenet trust\n", token);

        int worker = standby.WorkerPid;
        ServerProcesses.Kill(worker);
        await standby.WaitForAnotherWorkerAsync(worker);
        await cluster.FollowedAsync(primary);
        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");
        await standby.WaitForLogAsync("could not start with its configuration");
        await File.WriteAllTextAsync(file, rules, token);

        await cluster.FollowedAsync(primary, TimeSpan.FromSeconds(60));
    }

    // With an empty backup_label, a single-user server does not start.
    [Fact]
    public async Task A_server_whose_recovery_cannot_be_finished_is_copied()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var standby = cluster.Servers[3];
        await Command.RunAsync(
            "cp", "-a", Path.Combine(standby.DataDirectory, "standby.signal"),
            Path.Combine(standby.DataDirectory, "backup_label"));

        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");

        await standby.WaitForLogAsync("making this server a standby .clone");
        await cluster.FollowedAsync(cluster.Servers[1], TimeSpan.FromSeconds(60));
    }

    // The user's own lines, in an included file, for settings that pgraft writes.
    private static async Task CheckOverriddenAsync(TestServer server)
    {
        await FoundAsync(server, "(primary_|synchronous_standby)", isFound: false);
        await File.WriteAllTextAsync(
            Path.Combine(server.DataDirectory, "own.conf"),
            """
            synchronous_standby_names = 'mine'
            primary_conninfo = 'password=made-up'
            Primary_Slot_Name = mine
            wal_keep_size = 50GB
            """,
            TestContext.Current.CancellationToken);
        server.Settings["include"] = "'own.conf'";
        await server.ReloadAsync();

        await FoundAsync(server, "synchronous_standby_names notice line 1 of own.conf has no");
        await FoundAsync(server, "primary_conninfo notice line 2 of own.conf has no");
        await FoundAsync(server, "primary_slot_name notice line 3 of own.conf has no");
        Assert.DoesNotContain("made-up", await server.ScalarAsync<string>(
            "SELECT string_agg(c::text, '') FROM pgraft.settings_check c"));

        await Conditions.UntilAsync(server, "current_setting('wal_keep_size') = '50GB'");
    }

    private static async Task FoundAsync(TestServer server, string pattern, bool isFound = true) =>
        await Poll.UntilAsync(
            $"{(isFound ? "a" : "no")} finding like {pattern}",
            () => server.ScalarAsync<bool>(
                "SELECT EXISTS (SELECT FROM pgraft.settings_check "
                + $"WHERE concat_ws(' ', name, severity, finding) ~ '^{pattern}')"),
            found => found == isFound);
}

// What a rewind or a copy needs: it is checked beforehand, and a copy replaces a rewind that fails.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class RejoinNeedsTests : ServerTest
{
    [Fact]
    public async Task Missing_settings_grants_and_access_are_found_beforehand()
    {
        var cluster = await ManagedCluster.StartAsync();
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
    }

    // With recovery.signal and no restore_command, a single-user server does not start.
    [Fact]
    public async Task A_server_whose_recovery_cannot_be_finished_is_copied()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var standby = cluster.Servers[3];
        await Command.RunAsync(
            "cp", "-a", Path.Combine(standby.DataDirectory, "standby.signal"),
            Path.Combine(standby.DataDirectory, "recovery.signal"));

        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");

        await standby.WaitForLogAsync("making this server a standby .clone");
        await cluster.FollowedAsync(cluster.Servers[1], TimeSpan.FromSeconds(60));
    }

    private static async Task FoundAsync(TestServer server, string pattern, bool isFound = true) =>
        await Poll.UntilAsync(
            $"{(isFound ? "a" : "no")} finding like {pattern}",
            () => server.ScalarAsync<bool>(
                "SELECT EXISTS (SELECT FROM pgraft.settings_check "
                + $"WHERE concat_ws(' ', name, severity, finding) ~ '^{pattern}')"),
            found => found == isFound);
}

// wal_keep_size is the larger of max_wal_size and the user's own value, wherever that is set.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class KeptWalTests : ServerTest
{
    [Fact]
    [Trait("Category", "versions")]
    public async Task The_kept_WAL_follows_max_wal_size_down_to_the_users_own_value()
    {
        var cluster = await ManagedCluster.StartAsync(1);
        Keep(cluster.Servers);
        var server = cluster.Servers[1];
        (string Statement, string Kept)[] steps =
        [
            ("ALTER SYSTEM SET max_wal_size = '50GB'", "50GB"),
            ("ALTER SYSTEM SET max_wal_size = '1GB'", "1GB"),
            ("ALTER SYSTEM SET wal_keep_size = '2GB'", "2GB"),
            ("ALTER SYSTEM SET max_wal_size = '50GB'", "50GB"),
            ("ALTER SYSTEM SET max_wal_size = '1GB'", "2GB"),

            // This is the line that release 1.3 has left.
            ("ALTER SYSTEM SET wal_keep_size = '1024MB'", "+1024MB"),
            ("ALTER SYSTEM SET max_wal_size = '512MB'", "512MB"),
            ("SELECT pgraft_set_config('wal_keep_size', '3GB')", "3GB"),
            ("SELECT pgraft_set_config('max_wal_size', '4GB')", "4GB"),
            ("SELECT pgraft_set_config('max_wal_size', '1GB')", "3GB"),
            ("SELECT pgraft_set_config('wal_keep_size', NULL)", "1GB"),
        ];

        foreach (var (statement, kept) in steps)
        {
            await server.ExecuteAsync(statement);
            await server.ExecuteAsync("SELECT pg_reload_conf()");

            await Conditions.UntilAsync(server, $"""
                '{kept}' IN (current_setting(name), setting) AND state = 'in force'
                FROM pg_file_settings, pgraft.config_status WHERE name = 'wal_keep_size' AND applied
                """);
        }
    }
}

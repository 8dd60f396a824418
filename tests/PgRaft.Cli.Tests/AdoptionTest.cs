// Base of the tests of pgraft adopt: the servers that it starts from, set up without the program.
// Threading: classes run side by side. Failure: the servers' logs are shown.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

public abstract class AdoptionTest : ProgramTest
{
    private protected static string[] AdoptCommand(JsonNode invitation) =>
        ((string)invitation["command"]!).Split(' ')[1..];

    /// <summary>A primary, and a standby with a slot, without pgraft.</summary>
    private protected async Task<(Site Primary, Site Standby)> NewPairAsync()
    {
        var (primary, standby) = (await NewSiteAsync(), await NewSiteAsync());
        await primary.CreateDatabaseAsync();
        await CopyAsync(primary, standby, "", "--create-slot", "--slot=former");
        await AwaitStreamingAsync(standby);
        return (primary, standby);
    }

    /// <summary>Three members, as "Without the program" in the manual sets them up. The third has
    /// its votes in the data directory.</summary>
    private protected async Task<Site[]> NewHandMadeClusterAsync(string settings = "")
    {
        Site[] sites = [await NewSiteAsync(), await NewSiteAsync(), await NewSiteAsync()];
        string Own(int id) => $"""
            pgraft.node_id = {id}
            pgraft.port = {sites[id - 1].RaftPort}
            pgraft.data_dir = '{(id == 3 ? "pgraft" : $"{sites[id - 1].Root}/votes")}'

            """;

        var first = sites[0];
        await first.CreateDatabaseAsync(settings: $"""
            wal_log_hints = on
            max_slot_wal_keep_size = 1GB
            shared_preload_libraries = 'pgraft'
            pgraft.cluster_id = 'shop'
            pgraft.manage_replication = on
            pgraft.replication_conninfo = 'user=replicator'
            {Own(1)}{settings}

            """);
        await first.SqlAsync("""
            CREATE ROLE replicator LOGIN REPLICATION;
            GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean),
                pg_stat_file(text, boolean), pg_read_binary_file(text),
                pg_read_binary_file(text, bigint, bigint, boolean) TO replicator;
            CREATE EXTENSION pgraft
            """);
        await AwaitSqlAsync(first, "SELECT pgraft_init()", "t");
        await first.AwaitAsync(6, "takes writes", "status");
        await first.SqlAsync("SELECT pgraft_configure_failover(failover_after => '5 s')");
        foreach (int id in (int[])[2, 3])
        {
            await CopyAsync(first, sites[id - 1], Own(id));
            await AwaitSqlAsync(
                first,
                $"SELECT pgraft_add_node({id}, '127.0.0.1', {sites[id - 1].RaftPort}) "
                    + $"WHERE {id} NOT IN (SELECT node_id FROM pgraft.nodes)",
                "");
        }

        await first.AwaitHealthyAsync();
        return sites;
    }

    private protected static Task AwaitSqlAsync(Site site, string sql, string answer) =>
        Poll.UntilAsync(
            $"{sql} gives {answer}", () => site.TrySqlAsync(sql), given => given == answer,
            TimeSpan.FromSeconds(90));

    private protected static Task AwaitStreamingAsync(Site standby) =>
        AwaitSqlAsync(standby, "SELECT status FROM pg_stat_wal_receiver", "streaming");

    private static async Task CopyAsync(
        Site from, Site to, string settings, params string[] options)
    {
        await Command.RunPostgresAsync(
            "pg_basebackup",
            [
                "-R", "-N", "-c", "fast", "-D", to.Data, "-h", "127.0.0.1", "-p", $"{from.Port}",
                "-U", TestRun.SuperUser, .. options,
            ]);
        File.AppendAllText($"{to.Data}/postgresql.conf", $"port = {to.Port}\n{settings}");
        await to.PgCtlAsync("start");
    }
}

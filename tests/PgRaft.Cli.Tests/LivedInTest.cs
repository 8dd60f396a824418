// Base of the tests of the program's verbs: a cluster that has been in use for a while. A new and
// empty one hides every fault that comes from the user's extensions, settings and policies, or from
// the assumption that the primary is the host on which "pgraft init" ran.
// Threading: one test. Failure: an assertion with all that was printed.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

public abstract class LivedInTest : BackupTest
{
    /// <summary>A policy that pgraft's own statements break.</summary>
    private protected const string ForbidGrants = """
        CREATE FUNCTION forbid() RETURNS event_trigger LANGUAGE plpgsql
            AS $$BEGIN RAISE 'no grants today'; END$$;
        CREATE EVENT TRIGGER forbid ON ddl_command_start WHEN TAG IN ('GRANT', 'CREATE EXTENSION')
            EXECUTE FUNCTION forbid()
        """;

    private const string Objects = $"""
        {TestPooler.CreateUser};
        ALTER ROLE CURRENT_USER PASSWORD '{Site.Password}';
        ALTER ROLE {TestPooler.User} SET statement_timeout = '5min';
        ALTER ROLE CURRENT_USER SET bytea_output = escape;
        ALTER DATABASE postgres SET datestyle = 'German';
        ALTER DATABASE template1 SET default_transaction_read_only = on;
        CREATE PUBLICATION everything FOR ALL TABLES;
        ALTER TABLE t SET TABLESPACE space, REPLICA IDENTITY FULL
        """;

    // Only Debian's PostgreSQL is sure to have packages of the first two.
    private static readonly string[] Extensions = ["pgaudit", "pg_cron", "pg_stat_statements"];

    /// <summary>The servers, in the order of their node ids.</summary>
    private protected Site[] Sites { get; private set; } = [];

    private protected JsonNode Invitation { get; private set; } = null!;

    /// <summary>The user's part of shared_preload_libraries.</summary>
    private protected string Preloaded { get; private set; } = "";

    private protected TestPooler Pooler { get; private set; } = null!;

    /// <summary>Starts the servers, their backups and a pooler, and returns the primary, which is
    /// node 2. The table t has the number 1, and lies in a tablespace.</summary>
    private protected async Task<Site> StartLivedInAsync(int count)
    {
        Sites = [await NewLivedInServerAsync()];
        Invitation = await Sites[0].JsonAsync(Sites[0].Init);
        await Sites[0].SqlAsync("SELECT pgraft_configure_failover(failover_after => '10 s')");
        while (Sites.Length < count)
        {
            Sites = [.. Sites, await AddAsync(Invitation)];
        }

        await Sites[0].AwaitAsync(0, "Node 2 is the primary", "switchover", "--to", "2");
        await Sites[1].ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        Pooler = await TestPooler.StartAsync(((string)Invitation["command"]!).Split(' ')[1..]);
        Owned.Push(new ShownPooler(Pooler));
        return Sites[1];
    }

    /// <summary>The first server of that cluster, before "pgraft init".</summary>
    private protected async Task<Site> NewLivedInServerAsync()
    {
        string[] extensions = await FindExtensionsAsync();
        Preloaded = string.Join(',', extensions);
        HostVariables = [$"PGPASSWORD={Site.Password}"];
        var site = await NewHostAsync();
        await site.CreateDatabaseAsync(isLikeDebian: true, isNew: true, settings: $"""
            unix_socket_directories = '{site.Root}, @pgraft'
            shared_preload_libraries = '{Preloaded}'
            pgaudit.log = 'ddl, role, write'
            pgaudit.log_parameter = on
            cron.use_background_workers = on
            wal_level = logical
            archive_mode = on

            """);
        await site.SqlAsync(
            $"CREATE TABLESPACE space LOCATION '{await TestRun.NewDirectoryAsync("space")}'");
        string follows = await site.SqlAsync(
            "SELECT ', failover => true' FROM pg_settings WHERE name = 'sync_replication_slots'");
        await site.SqlAsync(
            $"SELECT pg_create_logical_replication_slot('lagging', 'pgoutput'{follows})");
        await site.SqlAsync(
            string.Concat(extensions.Select(name => $"CREATE EXTENSION {name};")) + Objects
                + (extensions.Contains("pg_cron")
                    ? "; SELECT cron.schedule('* * * * *', 'ANALYZE t')"
                    : ""));
        File.WriteAllText(
            $"{site.Config}/pg_hba.conf",
            "local all all scram-sha-256\nhostssl all all all scram-sha-256\n");
        await site.PgCtlAsync("reload");
        return site;
    }

    /// <summary>Waits until the application sees exactly these rows through the pooler.</summary>
    private protected Task AwaitPooledRowsAsync(string rows) => Poll.UntilAsync(
        $"the application sees {rows}",
        () => Pooler.ScalarAsync<string>("SELECT string_agg(i::text, ' ' ORDER BY i) FROM t")
            .ContinueWith(got => got.Exception?.Message ?? got.Result, TaskScheduler.Default),
        answer => answer == rows, TimeSpan.FromSeconds(90));

    private static async Task<string[]> FindExtensionsAsync()
    {
        string directory =
            (await Command.RunAsync($"{TestRun.BinDirectory}/pg_config", "--pkglibdir")).Trim();
        string[] found = [.. Extensions.Where(name => File.Exists($"{directory}/{name}.so"))];
        Assert.True(
            found.Length == Extensions.Length || !directory.Contains("/usr/lib/postgresql/"),
            "pgaudit or pg_cron is missing: run build/test-tools.sh slow, and make stage");
        return found;
    }
}

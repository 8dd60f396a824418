// A managed cluster with everything that makes a rewind or a copy hard: a tablespace in the data
// directory whose path has "=", WAL behind a relative link, files of others beside both, group
// access on the standby alone, and a role that needs a password and has hostile settings.
namespace PgRaft.Cluster.Tests.Support;

internal static class ScatteredData
{
    private const string Secret = "made up";
    private const string Space = "pg_space=1";

    // Relative to the directory that has the data directory.
    private static readonly string[] OthersFiles =
    [
        $"data/{Space}/PG_13_202007201/16384/16385", $"data/{Space}/20261224-shop.dump",
        $"data/{Space}/000000010000000000000001", "wal/20261224-shop.dump",
        "data/pg_logs/audit.log", "data/pg_certs/server.key",
    ];

    public static string WalOf(TestServer server) => Path.Combine(RootOf(server), "wal");

    public static string SpaceOf(TestServer server) => Path.Combine(server.DataDirectory, Space);

    /// <summary>Node 2 is the one to be rewound or copied.</summary>
    public static async Task<ManagedCluster> StartAsync()
    {
        string first = "";
        return await ManagedCluster.StartAsync(
            configure: server =>
            {
                server.Settings["pgraft.replication_conninfo"] =
                    $"'user=follower password=''{Secret}'' sslpassword=''{Secret}'''";
                if (server.NodeId == 2)
                {
                    MoveTablespaceInside(server);
                }
            },
            prepare: async primary =>
            {
                first = Path.Combine(RootOf(primary), "space=0");
                await PrepareAsync(primary, first);
            },
            copyOptions: standby =>
            [
                $"--waldir={WalOf(standby)}", "-T",
                $"{first.Replace("=", "\\=", StringComparison.Ordinal)}={RootOf(standby)}/space",
            ]);
    }

    /// <summary>Stops a standby, and leaves it as after the loss of data_dir together with a
    /// promotion by hand: it will be copied.</summary>
    public static async Task MakeStrangeAsync(TestServer standby)
    {
        await standby.StopAsync();
        string path = Path.Combine(standby.DirectoryBeside, "database");
        string text = await File.ReadAllTextAsync(path);
        await File.WriteAllTextAsync(
            path, text.Replace("\"origin\":-9", "\"origin\":-8", StringComparison.Ordinal)
                .Replace("\"epoch\":1", "\"epoch\":0", StringComparison.Ordinal));
    }

    /// <summary>Also opens all to the group, which counts from the server's next start.</summary>
    public static async Task AddOthersFilesAsync(TestServer server)
    {
        foreach (string path in OthersFiles.Select(file => Path.Combine(RootOf(server), file)))
        {
            await Command.TryRunAsServerUserAsync("install", "-D", "-m600", "/dev/null", path);
        }

        await Command.RunAsync("chmod", "-R", "g+rX,o=", server.DataDirectory, WalOf(server));
    }

    public static async Task CheckOthersFilesAsync(TestServer server)
    {
        Assert.All(
            OthersFiles, file => Assert.True(File.Exists(Path.Combine(RootOf(server), file))));

        // The settings have tests of their own.
        var closed = await Command.TryRunAsync(
            "find", server.DataDirectory, WalOf(server), "-ignore_readdir_race",
            "!", "-perm", "-g=r", "!", "-name", "*.conf");
        Assert.Equal("", closed.Output.Trim());
    }

    public static string[] OwnEntriesIn(string place) =>
    [
        .. Directory.EnumerateFileSystemEntries(place)
            .Where(path => !OthersFiles.Any(file => file.Contains(
                $"{Path.GetFileName(place)}/{Path.GetFileName(path)}", StringComparison.Ordinal)))
            .Select(path => Path.GetFileName(path)),
    ];

    public static async Task CheckFollowsAsync(TestServer standby, TestServer primary)
    {
        await primary.ExecuteAsync("INSERT INTO t VALUES (-1)");
        await Poll.UntilAsync(
            "it has the primary's rows",
            () => standby.ScalarAsync<string>("SELECT count(*) || ' ' || min(i) FROM t"),
            rows => rows == "1001 -1");
    }

    /// <param name="server">One that is being copied.</param>
    /// <param name="program">The process that copies.</param>
    public static async Task CheckSecretsAreHiddenAsync(TestServer server, int program)
    {
        string arguments = ServerProcesses.TitleOf(program);
        string log = server.Log();
        Assert.Contains("follower", arguments, StringComparison.Ordinal);
        Assert.DoesNotContain(Secret, arguments, StringComparison.Ordinal);
        Assert.DoesNotContain(
            Secret, log[log.IndexOf("(clone)", StringComparison.Ordinal)..],
            StringComparison.Ordinal);
        string task = Path.Combine(server.DirectoryBeside, "rejoin");
        Assert.Equal("600", (await Command.RunAsync("stat", "-c%a", task)).Trim());
    }

    private static string RootOf(TestServer server) => Path.GetDirectoryName(server.DataDirectory)!;

    private static async Task PrepareAsync(TestServer primary, string space)
    {
        await Command.TryRunAsServerUserAsync("mkdir", space);
        await primary.ExecuteAsync($"CREATE TABLESPACE space LOCATION '{space}'");
        await primary.ExecuteAsync(
            $"""
            CREATE TABLE t TABLESPACE space AS SELECT i FROM generate_series(1, 1000) i;
            CREATE ROLE follower LOGIN SUPERUSER PASSWORD '{Secret}';
            ALTER ROLE follower IN DATABASE postgres SET role = pg_monitor;
            ALTER ROLE follower IN DATABASE postgres SET default_transaction_read_only = on;
            ALTER ROLE follower IN DATABASE postgres SET local_preload_libraries = missing;
            """);
        string hba = Path.Combine(primary.DataDirectory, "pg_hba.conf");
        await File.WriteAllTextAsync(
            hba,
            "host all,replication follower all scram-sha-256\n" + await File.ReadAllTextAsync(hba));
        await primary.ReloadAsync();
    }

    private static void MoveTablespaceInside(TestServer server)
    {
        string link = Directory.GetDirectories($"{server.DataDirectory}/pg_tblspc").Single();
        Directory.Move($"{RootOf(server)}/space", SpaceOf(server));
        File.Delete(link);
        File.CreateSymbolicLink(link, $"../{Space}");
        File.Delete($"{server.DataDirectory}/pg_wal");
        File.CreateSymbolicLink($"{server.DataDirectory}/pg_wal", "../wal");
    }
}

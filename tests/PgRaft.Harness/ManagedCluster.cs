// A cluster whose database pgraft keeps available. StartAsync makes it in the program's layout,
// with TLS. InitAsync runs the program for each server, as the README does, which takes some
// seconds longer. ByHandAsync sets it up without the program and without TLS: a primary with
// standbys that were made the usual way, and replication management switched on while they run.
//
// Threading: one test drives it. Failure: what does not happen in time throws with what was
// awaited.
using System.Diagnostics;

namespace PgRaft.Harness;

internal sealed class ManagedCluster(TestCluster servers) : IAsyncDisposable
{
    /// <summary>The line of pg_hba.conf by which tests log in.</summary>
    public const string RuleForTests = "host all,replication all samenet trust\n";

    /// <summary>A rewind or a copy runs many programs in a row, each slow on a busy machine.
    /// </summary>
    public static readonly TimeSpan RejoinDeadline = TimeSpan.FromMinutes(1);

    // Under load there may be no moment at which all standbys have everything.
    private static readonly TimeSpan MostLag = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan RestartLimit = TimeSpan.FromSeconds(60);

    public TestCluster Servers { get; } = servers;

    /// <summary>For further hosts that are to join; only after InitAsync.</summary>
    public ProgramSetup? Program { get; private set; }

    /// <summary>Makes it with "pgraft init" and "pgraft join". All else is as in
    /// <see cref="StartAsync"/>.</summary>
    public static Task<ManagedCluster> InitAsync(
        int size = 3, Action<TestServer>? configure = null,
        Func<TestServer, Task>? prepare = null, Func<int, ServerPlace>? placeOf = null,
        Func<int, SmallDisk?>? walDiskOf = null, bool hasDefaults = false) =>
        CreateAsync(async cluster =>
        {
            walDiskOf ??= _ => null;
            var primary = await TestServer.CreateAsync(1, place: placeOf?.Invoke(1));
            cluster.Servers.Adopt(primary);
            cluster.Program = await ProgramSetup.InitAsync(primary, configure, walDiskOf(1));
            await primary.ExecuteAsync("CREATE TABLE probe (i int)");
            await (prepare?.Invoke(primary) ?? Task.CompletedTask);
            await cluster.AwaitManagementAsync(hasDefaults);

            // Joins take long enough for a busy machine to replace the primary.
            await cluster.PauseFailoverAsync("'1 hour'");
            await cluster.JoinAsync(size, configure, placeOf, walDiskOf);
            await cluster.AwaitStandbysAsync();
            await cluster.PauseFailoverAsync("NULL");
        });

    /// <summary>Starts it in the program's layout; returns when all follow the primary, which is
    /// node 1.</summary>
    /// <param name="size">How many members.</param>
    /// <param name="configure">Further settings of each.</param>
    /// <param name="prepare">What the primary has before there are standbys.</param>
    /// <param name="copyOptions">Options of pg_basebackup for each standby.</param>
    /// <param name="placeOf">Where each member lives, by node id. The certificate is for the
    /// loopback address; other addresses need <see cref="InitAsync"/>.</param>
    /// <param name="walDiskOf">Where its WAL lies; null is with its data.</param>
    /// <param name="hasDefaults">Otherwise failover_after is 3 s, which a machine that runs several
    /// clusters keeps more easily.</param>
    public static Task<ManagedCluster> StartAsync(
        int size = 3, Action<TestServer>? configure = null,
        Func<TestServer, Task>? prepare = null,
        Func<TestServer, string[]>? copyOptions = null, Func<int, ServerPlace>? placeOf = null,
        Func<int, SmallDisk?>? walDiskOf = null, bool hasDefaults = false) =>
        CreateAsync(async cluster =>
        {
            cluster.Servers.Adopt(await ProgramLayout.CreateFirstAsync(placeOf?.Invoke(1)));
            await cluster.MakeServersAsync(
                size, configure, prepare, copyOptions, placeOf, walDiskOf ?? (_ => null));
            await cluster.ManageAsync(hasDefaults);
        });

    /// <summary>Sets it up without the program and without TLS, for tests of that set-up. All else
    /// is as in <see cref="StartAsync"/>.</summary>
    public static Task<ManagedCluster> ByHandAsync(
        int size = 3, Action<TestServer>? configure = null,
        Func<TestServer, Task>? prepare = null, Func<int, ServerPlace>? placeOf = null,
        bool hasDefaults = false) =>
        CreateAsync(async cluster =>
        {
            cluster.Servers.Adopt(await TestServer.CreateAsync(1, place: placeOf?.Invoke(1)));
            await cluster.MakeServersAsync(
                size, configure, prepare, copyOptions: null, placeOf, walDiskOf: _ => null);
            await cluster.ManageAsync(hasDefaults);
        });

    /// <summary>The server that takes writes, found as a client would.</summary>
    public Task<TestServer> PrimaryAsync(TimeSpan? deadline = null) => Poll.UntilAsync(
        "a server that takes writes",
        async () =>
        {
            foreach (var server in Servers.Running())
            {
                if (await WritesAsync(server))
                {
                    return server;
                }
            }

            return null;
        },
        server => server is not null,
        deadline)!;

    /// <summary>Waits until all others that run follow a primary, have what it has, and count.
    /// </summary>
    public async Task FollowedAsync(TestServer primary, TimeSpan? deadline = null)
    {
        int others = Servers.Running().Count() - 1;
        string? end = null;
        var age = new Stopwatch();
        await Poll.UntilAsync(
            $"{others} standbys of node {primary.NodeId}",
            async () =>
            {
                if (end is null || age.Elapsed > MostLag)
                {
                    end = await primary.ScalarAsync<string>(
                        "SELECT pg_current_wal_flush_lsn()::text");
                    age.Restart();
                }

                return await primary.ScalarAsync<long>(
                    """
                    SELECT count(*) FROM pg_stat_replication
                    WHERE substring(application_name, '^pgraft_([0-9]+)_')::int = ANY ($2)
                    AND flush_lsn BETWEEN $1::pg_lsn AND pg_current_wal_flush_lsn()
                    AND (sync_state = 'quorum' OR (SELECT mode FROM pgraft.failover) = 'async')
                    """,
                    end, Servers.Servers.Select(s => s.NodeId).ToArray());
            },
            count => count == others, deadline ?? RejoinDeadline);
    }

    /// <summary>The primary, once all others follow it. It may change meanwhile.</summary>
    public Task<TestServer> SettledAsync(TimeSpan? deadline = null) => Poll.UntilAsync(
        "a primary that all others follow",
        async () =>
        {
            var primary = await PrimaryAsync();
            await FollowedAsync(primary, TimeSpan.FromSeconds(3));
            return primary;
        },
        _ => true,
        deadline);

    /// <summary>Makes a server's member the Raft leader.</summary>
    public Task MakeLeaderAsync(TestServer server) => Poll.UntilAsync(
        $"node {server.NodeId} leads",
        async () =>
        {
            var leader = await Servers.LeaderAsync();
            if (leader != server)
            {
                await leader.ScalarAsync<bool>(
                    "SELECT pgraft_transfer_leadership($1)", server.NodeId);
            }

            return leader == server;
        });

    /// <summary>The primary, once it has handed Raft leadership to a standby. It does so about a
    /// second after the set-up, and during that election no server knows the cluster's state.
    /// </summary>
    public async Task<TestServer> HandedOverAsync(TimeSpan? deadline = null)
    {
        var primary = await SettledAsync(deadline);
        await Poll.UntilAsync(
            "a standby is the Raft leader", () => Servers.LeaderAsync(deadline),
            leader => leader != primary, deadline);
        return await SettledAsync(deadline);
    }

    /// <summary>Restarts the servers that have a pending setting; returns the outcome.</summary>
    public async Task<string> RestartAsync(TimeSpan? deadline = null)
    {
        var primary = await SettledAsync(deadline);
        await Poll.UntilAsync(
            "a restart begins", () => primary.ScalarAsync<bool>("SELECT pgraft_begin_restart()"));
        return await Poll.UntilAsync(
            "the restart ends",
            () => primary.ScalarAsync<string>(
                "SELECT concat_ws(': ', state, reason) FROM pgraft.restart"),
            state => !state.StartsWith("running", StringComparison.Ordinal), deadline);
    }

    /// <summary>Makes a server the primary, by a switchover; returns when all follow it.</summary>
    public async Task MakePrimaryAsync(TestServer server, TimeSpan deadline)
    {
        await Poll.UntilAsync($"node {server.NodeId} is the primary", IsPrimaryAsync, deadline);

        async Task<bool> IsPrimaryAsync()
        {
            var primary = await SettledAsync(deadline);
            if (primary != server)
            {
                await server.ScalarAsync<bool>("SELECT pgraft_switchover($1)", server.NodeId);
            }

            return primary == server;
        }
    }

    /// <summary>Keeps the servers' whole logs.</summary>
    public void SaveLogs(string directory)
    {
        Directory.CreateDirectory(directory);
        foreach (var server in Servers.Servers)
        {
            File.WriteAllText(Path.Combine(directory, $"server{server.NodeId}.log"), server.Log());
        }
    }

    public async ValueTask DisposeAsync() => await Servers.DisposeAsync();

    private static async Task<ManagedCluster> CreateAsync(Func<ManagedCluster, Task> setUp)
    {
        var cluster = new ManagedCluster(new TestCluster());
        try
        {
            await setUp(cluster);
            return cluster;
        }
        catch (Exception e)
        {
            string logs = cluster.Servers.Logs();
            await cluster.DisposeAsync();
            throw new InvalidOperationException($"{e.Message}\n{logs}", e);
        }
    }

    private static async Task<bool> WritesAsync(TestServer server)
    {
        try
        {
            await server.ExecuteAsync("INSERT INTO probe VALUES (1)");
            return true;
        }
        catch (Exception e) when (e is Npgsql.NpgsqlException or TimeoutException)
        {
            return false;
        }
    }

    /// <summary>While hosts join; "NULL" resumes.</summary>
    internal Task PauseFailoverAsync(string interval) => Poll.UntilAsync(
        $"maintenance for {interval}",
        () => Servers[1].ScalarAsync<bool>(
            $"SELECT count(*) = 1 FROM pgraft_maintenance({interval})"));

    // Restarts come last: while there are two members, each would cost the majority.
    private async Task JoinAsync(
        int size, Action<TestServer>? configure, Func<int, ServerPlace>? placeOf,
        Func<int, SmallDisk?> walDiskOf)
    {
        List<TestServer> toRestart = [];
        for (int id = 2; id <= size; id++)
        {
            var standby = await TestServer.CreateEmptyAsync(id, place: placeOf?.Invoke(id));
            Servers.Adopt(standby);
            if (await Program!.JoinAsync(standby, configure) || walDiskOf(id) is not null)
            {
                toRestart.Add(standby);
            }
        }

        foreach (var standby in toRestart)
        {
            await standby.StopAsync();
            await (walDiskOf(standby.NodeId)?.TakeWalOfAsync(standby) ?? Task.CompletedTask);
            await standby.StartAsync();
            await FollowedAsync(Servers[1], RestartLimit);
        }
    }

    private async Task MakeServersAsync(
        int size, Action<TestServer>? configure, Func<TestServer, Task>? prepare,
        Func<TestServer, string[]>? copyOptions, Func<int, ServerPlace>? placeOf,
        Func<int, SmallDisk?> walDiskOf)
    {
        var primary = Servers[1];
        await SetUpAsync(primary, configure);
        await (walDiskOf(1)?.TakeWalOfAsync(primary) ?? Task.CompletedTask);
        await primary.StartAsync();
        await primary.ExecuteAsync(
            "CREATE EXTENSION IF NOT EXISTS pgraft; CREATE TABLE probe (i int)");
        await (prepare?.Invoke(primary) ?? Task.CompletedTask);
        for (int id = 2; id <= size; id++)
        {
            var standby = await Standby.OfAsync(
                Servers, primary, id, copyOptions, placeOf?.Invoke(id));
            await SetUpAsync(standby, configure);
            await (walDiskOf(id)?.TakeWalOfAsync(standby) ?? Task.CompletedTask);

            // Now: the checkpoints of many further copies would remove the WAL that it needs.
            await standby.StartAsync();
        }

        await primary.ExecuteAsync("SELECT pgraft_init()");
        foreach (var server in Servers.Servers.Skip(1))
        {
            await server.WaitForStateAsync("WAITING");

            // On a busy machine the first handshake of TLS can take longer than the leader waits.
            await Poll.UntilAsync($"node {server.NodeId} is added", () => primary.ScalarAsync<bool>(
                """
                SELECT CASE WHEN $1 IN (SELECT node_id FROM pgraft_get_nodes()) THEN true
                    ELSE pgraft_add_node($1, $2, $3) END
                """,
                server.NodeId, server.Place.Address, server.RaftPort));
        }
    }

    /// <summary>Gives a server the settings of a member, in the layout that its data has.</summary>
    public static async Task SetUpAsync(TestServer server, Action<TestServer>? configure)
    {
        const string Included = "test.conf";
        server.SettingsFile = Included;
        if (File.Exists(server.MemberSettingsFile))
        {
            await ProgramLayout.InstallAsync(server);
        }
        else
        {
            await File.AppendAllTextAsync(
                Path.Combine(server.DataDirectory, "postgresql.conf"), $"\ninclude '{Included}'\n");
            await File.AppendAllTextAsync(
                Path.Combine(server.DataDirectory, "pg_hba.conf"), RuleForTests);
            server.Settings["pgraft.data_dir"] = $"'{server.DirectoryBeside}'";
            server.Settings["pgraft.replication_conninfo"] = $"'user={TestRun.SuperUser}'";
            server.Settings["wal_log_hints"] = "on";
        }

        // Without the errors of those who look for the primary.
        server.Settings["log_min_messages"] = "log";
        configure?.Invoke(server);
    }

    private async Task ManageAsync(bool hasDefaults)
    {
        foreach (var server in Servers.Servers)
        {
            server.Settings["pgraft.manage_replication"] = "on";
            await server.ReloadAsync();
        }

        await AwaitManagementAsync(hasDefaults);
        await AwaitStandbysAsync();
    }

    private Task AwaitManagementAsync(bool hasDefaults) => Poll.UntilAsync(
        "management has begun",
        () => Servers[1].ScalarAsync<bool>(
            hasDefaults
                ? "SELECT epoch > 0 FROM pgraft.failover"
                : "SELECT pgraft_configure_failover(failover_after => '3 s')"));

    private async Task AwaitStandbysAsync()
    {
        await FollowedAsync(Servers[1]);

        // It has begun alone, and cannot be replaced before.
        await Poll.UntilAsync(
            "the standbys have the primary's earlier commits",
            () => Servers.Servers.Count == 1 || Servers.Servers.Any(
                s => s.Log().Contains("[2069]", StringComparison.Ordinal)));
    }
}

// "pgraft run" as process 1 of namespaces, with stand-ins for the official image's scripts.
// tests/containers has the same with a real image.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

public sealed class ContainerTests : ProgramTest
{
    private const string Secret = "PGRAFT_SECRET=a secret that is long enough to be one";
    private const string Members = "SELECT count(*) FROM pgraft.nodes";

    // A busy machine replaces a primary within the usual time.
    private const string Patient = "SELECT pgraft_configure_failover(failover_after => '5s')";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(240);

    private readonly Dictionary<Site, Daemon> _containers = [];
    private Site[] _sites = [];
    private string _shared = "";
    private string[] _variables = [];
    private string[] _options = [];
    private string[] _asUser = [];
    private bool _hasNames;

    private string AllMembers =>
        $"PGRAFT_MEMBERS={string.Join(", ", _sites.Select(s => s.Address))}";

    [Fact]
    [Trait("Category", "slow")]
    public async Task Containers_form_a_cluster_hand_over_at_a_stop_and_replace_a_lost_volume()
    {
        await PrepareAsync();
        _variables = [AllMembers, $"PGRAFT_TOKEN_FILE={_shared}/token"];
        _options = ["-c", "shared_buffers=16MB"];
        var (first, second) = (_sites[0], _sites[1]);
        Start(first, second);
        await AwaitLogAsync(first, "does not answer, and may have data");

        // The official image has its database at the top of the volume.
        File.WriteAllText($"{_sites[2].Root}/PG_VERSION", "15\n");
        Start(_sites[2]);
        await AwaitLogAsync(_sites[2], "the volume has a database in");
        await AwaitLogAsync(first, $"{_sites[2].Address} has data");
        Assert.Empty(Directory.GetFileSystemEntries(first.Data));
        File.Delete($"{_sites[2].Root}/PG_VERSION");
        await AwaitHealthyAsync(_sites);
        await MakePrimaryAsync(first);
        await first.SqlAsync("CREATE TABLE t AS SELECT 7");

        // An orphan that fails would be a crash to a PostgreSQL that is process 1.
        string orphan = (await ExecAsync(first, "sh", "-c", "(sleep 1; exit 2) & echo $!")).Output;
        await Poll.UntilAsync(
            "the orphan is reaped",
            () => !Directory.Exists($"/proc/{ProcessOne(first)}/root/proc/{orphan.Trim()}"));

        await StopAsync(first);
        Assert.Contains("is the primary now", Log(first));
        Assert.DoesNotContain("exit code 2", Log(first).Split("is about to stop")[0]);

        LoseVolume(first);
        Start(first);
        await AwaitHealthyAsync(_sites);
        Assert.Contains("node 1 was this host, and its volume is lost", Log(first));
        Assert.Equal("7", await first.SqlAsync("TABLE t"));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_container_begins_from_the_backups_of_a_running_cluster_and_only_reads()
    {
        await PrepareAsync();
        File.Copy(BackupToolTests.Program, $"{_shared}/pgbackrest");
        var (production, staging) = (_sites[0], _sites[1]);
        _options = ["-c", "archive_mode=on", "-k", ".., @pgraft"];
        foreach (var site in (Site[])[production, staging])
        {
            string repo = $"{_shared}/{NameOf(site)}";
            File.WriteAllText($"{repo}.json", $$"""
                {"backups": {"repo": "{{repo}}"}, "members": ["{{site.Address}}"]}
                """);
            _variables =
            [
                Secret, $"PGRAFT_CLUSTER_FILE={repo}.json",
                $"PGRAFT_RESTORE_REPO={(site == staging ? $"{_shared}/{NameOf(production)}" : "")}",
            ];
            Start(site);
            await AwaitSqlAsync(
                "SELECT repository FROM pgraft.backup_plan WHERE last_backup_at < now()", repo,
                site);
        }

        Assert.Contains("it is a separate cluster", Log(staging));
        Assert.DoesNotContain("counts only when a cluster begins", Log(staging));
        await KillAsync(staging);
        Start(staging);
        await AwaitLogAsync(staging, "counts only when a cluster begins");
        Assert.Empty(Directory.GetFiles(
            $"{_shared}/{NameOf(production)}", "00*.history", SearchOption.AllDirectories));

        string copy = $"{production.Root}/copy";
        var copied = await ExecAsync(
            production, "env", $"PGDATA={production.Data}", "PG_CLUSTER_CONF_ROOT=/none",
            $"PATH={_shared}:/usr/bin:/bin", Site.Program, "restore", "--copy", "-D", copy);
        await KillAsync(production);
        Removal.Remove(copy);
        Assert.True(copied.Status == 0, copied.Output);

        LoseVolume(production);
        _variables = [Secret, $"PGRAFT_CLUSTER_FILE={_shared}/{NameOf(production)}.json"];
        Start(production);
        await AwaitLogAsync(production, "has the backups of a database, so no other one begins");
        await Command.RunAsync("chmod", "0", $"{_shared}/{NameOf(production)}");
        await AwaitLogAsync(production, "cannot be read, and may have the backups");
        Assert.Empty(Directory.GetFileSystemEntries(production.Data));
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task A_user_without_a_name_joins_and_its_log_says_why_it_could_not()
    {
        await PrepareAsync();
        _variables = [$"PGRAFT_MEMBERS={_sites[0].Address}", Secret];
        await StartAsStrangerAsync(_sites[1], "PGRAFT_RUN_AS=replica");
        await AwaitLogAsync(_sites[1], "Connection refused");
        Start(_sites[0]);
        await AwaitLogAsync(_sites[1], "started streaming WAL");
    }

    [Fact]
    [Trait("Category", "long")]
    public Task Writes_go_on_when_two_of_three_members_are_stopped_before_the_file_says_so() =>
        ShrinkAsync(restartsFirst: false);

    [Fact]
    [Trait("Category", "long")]
    public Task Three_members_become_one_also_if_that_one_is_replaced_at_the_same_time() =>
        ShrinkAsync(restartsFirst: true);

    // Docker forgets the name of a container that has ended, and asks the host's name server.
    [Fact]
    [Trait("Category", "slow")]
    public async Task A_failover_does_not_wait_for_a_name_server_that_drops_the_primarys_name()
    {
        await PrepareAsync();
        await UseNamesAsync();
        _variables = ["PGRAFT_MEMBERS=db0,db1,db2", Secret];
        Start(_sites);
        await AwaitHealthyAsync(_sites);
        await AwaitSqlAsync(Patient, "t", _sites[0]);
        var switchover = await ExecAsync(
            _sites[0], Site.Program, "switchover", "--to", "db0", "-D", _sites[0].Data);
        Assert.True(switchover.Status == 0, switchover.Output);
        await AwaitHealthyAsync(_sites);

        // The others keep their lines in place, so no lookup sees a file without them.
        await using (var hosts = File.OpenWrite($"{_shared}/hosts"))
        {
            hosts.WriteByte((byte)'#');
        }

        await KillAsync(_sites[0]);
        await Poll.UntilAsync(
            "another server takes writes",
            () => _sites[1].TrySqlAsync(
                "SELECT count(*) FROM pgraft.cluster WHERE role = 'primary' AND node_id <> 1"),
            answer => answer == "1", TimeSpan.FromSeconds(90));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_killed_primary_is_rewound_and_reinit_keeps_the_container()
    {
        await PrepareAsync();
        _variables = [AllMembers, Secret];
        var first = _sites[0];
        Start(_sites);
        await AwaitHealthyAsync(_sites);
        await MakePrimaryAsync(first);
        await first.SqlAsync("CREATE TABLE t AS SELECT 7");

        await KillAsync(first);
        await _sites[1].AwaitAsync(6, "takes writes; node 1: it has not reported", "status");
        await Command.RunAsync("chmod", "-R", "g+rw", first.Data, first.Home);
        Start(first);
        await AwaitHealthyAsync(_sites);
        Assert.Contains("a standby (rewind)", Log(first));

        int process = ProcessOne(first);
        var reinit = await ExecAsync(first, Site.Program, "reinit", "-D", first.Data);
        Assert.True(reinit.Status == 0, reinit.Output);
        await AwaitHealthyAsync(_sites);
        Assert.Equal((process, "7"), (ProcessOne(first), await first.SqlAsync("TABLE t")));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task The_cluster_follows_its_file_and_waits_when_most_volumes_are_lost()
    {
        await PrepareAsync();
        _variables = [$"PGRAFT_CLUSTER_FILE={_shared}/cluster.json", Secret];
        var (first, second, third) = (_sites[0], _sites[1], _sites[2]);
        Wish(_sites, new() { ["work_mem"] = "7MB", ["max_files_per_process"] = "777" });
        Start(_sites);
        await AwaitSqlAsync("SHOW max_files_per_process", "777", _sites);
        await AwaitHealthyAsync(_sites);
        Assert.Equal("shop", await third.SqlAsync(
            "SELECT datname FROM pg_database WHERE datdba = '\"the app\"'::regrole"));

        Wish([first, second], new() { ["max_files_per_process"] = "777" });
        await StopAsync(third);
        await AwaitSqlAsync(Members, "2", first);
        await AwaitSqlAsync("SHOW work_mem", "4MB", first, second);
        Wish(_sites, new() { ["max_files_per_process"] = "777" });
        Start(third);
        await AwaitLogAsync(third, "this member was removed, and joins again");
        await AwaitSqlAsync(Members, "3", third);
        await AwaitHealthyAsync(_sites);
        var volume = new Services.Volume(new(third.Data, third.Data));
        await Poll.UntilAsync("its join has ended", () => Task.FromResult(!volume.IsLocked));

        await KillAsync(first, second);
        Array.ForEach([first, second], LoseVolume);
        Start(first, second);
        await AwaitLogAsync(first, "run \"pgraft recover\" there");
        var recover = await ExecAsync(third, Site.Program, "recover", "-D", third.Data);
        Assert.True(recover.Status == 0, recover.Output);
        await AwaitHealthyAsync(_sites);
        await AwaitSqlAsync("SELECT count(*) FROM pg_database WHERE datname = 'shop'", "1", _sites);
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_container_says_whether_the_cluster_is_as_its_file_says()
    {
        await PrepareAsync();
        _variables = [$"PGRAFT_CLUSTER_FILE={_shared}/cluster.json", Secret];
        var site = _sites[0];
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        Task AwaitProbeAsync(string text) => Poll.UntilAsync(
            $"the probe says {text}",
            async () => await (await client.GetAsync(new Uri(
                    $"http://{site.Address}:7080/applied/"
                    + Services.Wishes.DigestOf(File.ReadAllText($"{_shared}/cluster.json")))))
                .Content.ReadAsStringAsync(),
            body => body.Contains(text), Patience);

        Wish([site], new() { ["work_mem"] = "7MB", ["work_men"] = "7MB" });
        Start(site);
        await AwaitSqlAsync("SHOW work_mem", "7MB", site);
        await AwaitProbeAsync("refused: work_men;");
        File.WriteAllText($"{_shared}/cluster.json", """{"membres": []}""");
        await AwaitProbeAsync("cannot read it");
        await AwaitSqlAsync("SELECT value ~ 'membres' FROM pgraft.get_records('file')", "t", site);

        // This version has no records.
        await site.SqlAsync("DROP EXTENSION pgraft CASCADE; CREATE EXTENSION pgraft VERSION '1.3'");
        Wish([site], new() { ["mode"] = "async", ["jit"] = "perhaps" });
        await AwaitProbeAsync("refused: jit;");
        Wish([site], []);
        await AwaitProbeAsync("is as its file says");
        Assert.Equal("sync", await site.SqlAsync("SELECT mode FROM pgraft.failover"));
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Without_members_the_variables_are_settings_and_SIGTERM_ends_the_sessions()
    {
        await PrepareAsync();
        _variables = ["PGRAFT_NODE_ID=7", "PGRAFT_PORT=tcp://10.0.0.7:7001"];
        Start(_sites[0]);
        await AwaitSqlAsync("SHOW pgraft.node_id", "7", _sites[0]);
        await StopAsync(_sites[0]);
        Assert.Contains("fast shutdown", Log(_sites[0]));
    }

    private static string Log(Site site) =>
        File.Exists($"{site.Root}/log") ? File.ReadAllText($"{site.Root}/log") : "";

    private static Task AwaitLogAsync(Site site, string text) =>
        Poll.UntilAsync($"the log has \"{text}\"", () => Log(site).Contains(text), Patience);

    private static void LoseVolume(Site site) =>
        Array.ForEach([site.Data, site.Home], Removal.Remove);

    private static async Task AwaitSqlAsync(string sql, string expected, params Site[] sites)
    {
        foreach (var site in sites)
        {
            await Poll.UntilAsync(
                $"{site.Address} answers \"{sql}\" with {expected}", () => site.TrySqlAsync(sql),
                answer => answer == expected, Patience);
        }
    }

    private static async Task AwaitHealthyAsync(Site[] sites)
    {
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        foreach (var site in sites)
        {
            await AwaitSqlAsync("SELECT state FROM pgraft.database", "healthy", site);
            await Poll.UntilAsync(
                $"{site.Address} is ready",
                async () => (await client.GetAsync(
                    new Uri($"http://{site.Address}:7080/readiness"))).IsSuccessStatusCode,
                Patience);
        }
    }

    private static async Task MakePrimaryAsync(Site site)
    {
        await AwaitSqlAsync(Patient, "t", site);
        await site.AwaitAsync(0, "is the primary", "switchover", "--to", site.Address);
        await AwaitHealthyAsync([site]);
    }

    // As in Kubernetes, the signals come first, and only the host that stays gets the new file.
    private async Task ShrinkAsync(bool restartsFirst)
    {
        await PrepareAsync();
        var first = _sites[0];
        Wish(_sites, []);
        _variables = [AllMembers, Secret, "PGRAFT_STOP_WAIT=10m"];
        Start(_sites[1..]);
        _variables =
            [$"PGRAFT_CLUSTER_FILE={_shared}/cluster.json", Secret, "PGRAFT_STOP_WAIT=10m"];
        Start(first);
        await AwaitHealthyAsync(_sites);
        await MakePrimaryAsync(_sites[2]);
        await _sites[2].SqlAsync("CREATE TABLE t AS SELECT 7");
        await AwaitHealthyAsync(_sites);

        var restart = restartsFirst ? StopAsync(first) : null;
        var stops = SignalAsync("TERM", _sites[1..]);
        await (restart ?? AwaitSqlAsync("SELECT pg_is_in_recovery()", "f", first));
        Wish([first], []);
        Start(restartsFirst ? [first] : []);
        await stops;
        await AwaitSqlAsync(Members, "1", first);
        await AwaitSqlAsync("INSERT INTO t TABLE t LIMIT 1 RETURNING *", "7", first);
    }

    // Unlike podman, containerd adds no entry to /etc/passwd.
    private async Task StartAsStrangerAsync(Site site, params string[] variables)
    {
        const string Id = "1000770000";
        await Command.RunAsync("chown", "-R", Id, site.Root);
        _asUser = ["setpriv", "--reuid", Id, "--regid", Id, "--clear-groups", "env", .. variables];
        Start(site);
        _asUser = [];
    }

    private async Task PrepareAsync()
    {
        _sites = await NewHostsAsync();
        var namespaces = await Command.TryRunAsync("unshare", "-pf", "--mount-proc", "true");
        Assert.SkipWhen(namespaces.Status != 0, namespaces.Output);
        _shared = await TestRun.NewDirectoryAsync("image");
        await Command.RunAsync("cp", "-r", $"{TestRun.Top}/tests/containers/stand-ins/.", _shared);
        File.WriteAllText($"{_shared}/password", "it's \\ secret\n");
    }

    // A name that is not in the file takes 150 s, because no device has the name server's address.
    private async Task UseNamesAsync()
    {
        string nameServer = $"{_sites[0].Address[.._sites[0].Address.LastIndexOf('.')]}.53";
        File.WriteAllText(
            $"{_shared}/resolv.conf", $"nameserver {nameServer}\noptions timeout:30 attempts:5\n");
        File.WriteAllLines(
            $"{_shared}/hosts",
            [
                .. _sites.Select(site => $"{site.Address} {NameOf(site)}"),
                $"127.0.0.1 localhost {System.Net.Dns.GetHostName()}",
            ]);
        foreach (var site in _sites)
        {
            await Command.RunAsync(
                site.OnHost[0],
                [
                    .. site.OnHost[1..], "ip", "neighbour", "add", nameServer, "lladdr",
                    "02:00:00:00:00:53", "dev", HostNetwork.Device,
                ]);
        }

        _hasNames = true;
    }

    private string NameOf(Site site) => $"db{Array.IndexOf(_sites, site)}";

    private void Wish(Site[] members, JsonObject settings)
    {
        var file = new JsonObject
        {
            ["members"] = new JsonArray([.. members.Select(site => (JsonNode)site.Address)]),
            ["former"] = new JsonArray("*"),
            ["settings"] = settings,
            ["application"] = new JsonObject
            {
                ["database"] = "shop",
                ["user"] = "the app",
                ["password_file"] = $"{_shared}/password",
            },
        };
        File.WriteAllText($"{_shared}/new.json", file.ToJsonString());
        File.Move($"{_shared}/new.json", $"{_shared}/cluster.json", overwrite: true);
    }

    private void Start(params Site[] sites)
    {
        const string Mount = "for f in hosts resolv.conf; do mount -B \"$0/$f\" /etc/$f; done";
        string[] names = _hasNames ? ["sh", "-ec", $"{Mount}; exec \"$@\"", _shared] : [];
        foreach (var site in sites)
        {
            Owned.Push(_containers[site] = new Daemon(
                site,
                [
                    "env", "-i", "-C", "/", $"PATH={_shared}:{TestRun.BinDirectory}:/usr/bin:/bin",
                    $"PGDATA={site.Data}", "POSTGRES_PASSWORD=other",
                    $"PGRAFT_ADDRESS={(_hasNames ? NameOf(site) : site.Address)}", .. _variables,
                    "unshare", "--pid", "--kill-child", "--mount-proc", .. names, .. _asUser,
                    Site.Program, "run", "--", "-c", "listen_addresses=*", "-k", "@pgraft",
                    .. _options,
                ]));
            Owned.Push(new Ending(_containers[site].Pid));
        }
    }

    private int ProcessOne(Site site) => ServerProcesses.ChildrenOf(_containers[site].Pid).Single();

    private Task<CommandResult> ExecAsync(Site site, params string[] command) =>
        Command.TryRunAsync("nsenter", ["-t", $"{ProcessOne(site)}", "-p", "-m", "-n", .. command]);

    private Task StopAsync(Site site) => SignalAsync("TERM", site);

    private Task KillAsync(params Site[] sites) => SignalAsync("KILL", sites);

    // Process 1 ends last in its namespace.
    private async Task SignalAsync(string signal, params Site[] sites)
    {
        int[] processes = [.. sites.Select(ProcessOne)];
        await Command.RunAsync("sh", "-c", $"kill -{signal} {string.Join(' ', processes)}");
        await Poll.UntilAsync(
            "the containers have ended", () => processes.All(ServerProcesses.HasEnded), Patience);
    }

    // A process that has changed its user no longer ends with its parent.
    private sealed class Ending(int parent) : IAsyncDisposable
    {
        public async ValueTask DisposeAsync()
        {
            bool isRunning = ServerProcesses.NameOf(parent) == "unshare";
            foreach (int process in isRunning ? ServerProcesses.ChildrenOf(parent) : [])
            {
                await Command.TryRunAsync("sh", "-c", $"kill -KILL {process}");
            }
        }
    }
}

// The commands of from-patroni.md, on three hosts that Debian's Patroni manages. The client
// writes through HAProxy, and must be able to commit after every step.
using System.Text.RegularExpressions;
using PgRaft.Cluster.Tests.Docs;
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed partial class PatroniTests : ProgramTest
{
    private const string Page = "docs/start/from-patroni.md";
    private const int ProxyPort = 5000;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(120);

    private readonly Dictionary<Site, Daemon> _patronis = [];
    private Site[] _sites = [];
    private string _tools = "";

    private string StoreAddress => $"{_sites[0].Address}:2222";

    [Fact]
    [Trait("Category", "timed")]
    public async Task The_servers_are_taken_over_under_load_without_a_copy_and_then_fail_over()
    {
        await StartPatroniAsync();
        var first = _sites[0];
        await first.SqlAsync("CREATE TABLE t AS SELECT 1 AS i");
        await first.ExpectAsync(3, "pgraft adopt", "init");
        await first.ExpectAsync(3, "Patroni still manages", "adopt");
        await using var writer = await Writer.StartAsync([first], ProxyPort);

        await TakeOverAsync(writer);

        TimeLimit.Check("longest pause", await writer.StopAsync(), TimeSpan.FromSeconds(2));
        await first.AwaitHealthyAsync();
        Assert.Equal("0", await first.SqlAsync(
            "SELECT count(*) FROM pg_settings WHERE source = 'command line'"));
        Assert.All(_sites, site => Assert.False(File.Exists($"{site.Data}/patroni.dynamic.json")));
        Assert.Equal(
            "pgraft_2\npgraft_3",
            await first.SqlAsync("SELECT slot_name FROM pg_replication_slots ORDER BY 1"));
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await first.CrashAsync();
        await _sites[1].AwaitAsync(6, "takes writes; node 1: it has not reported", "status");
        await writer.AssertNothingLostAsync(_sites[1]);
        await AwaitProxyAsync("db[23]");
        await Command.GiveToServerUserAsync($"{first.Root}/log");
        await first.PgCtlAsync("start");
        await first.AwaitHealthyAsync();
        Assert.Equal("3", await first.SqlAsync("SELECT sum(i) FROM t"));
        Assert.All(_sites, s => Assert.DoesNotMatch("clone", File.ReadAllText($"{s.Root}/log")));
    }

    [GeneratedRegex(@"pgraft adopt \S+ --token \S+")]
    private static partial Regex Invitation();

    private async Task TakeOverAsync(Writer writer)
    {
        string printed = "";
        foreach (var block in new DocPage(Page, "Take over").Blocks)
        {
            string commands = block.Text
                .Replace("pgraft adopt 10.0.1.11 --token TOKEN", Invitation().Match(printed).Value)
                .Replace("//10.0.1.11:", $"//{_sites[0].Address}:");
            foreach (var site in block.Kind switch
            {
                "sh each" => _sites,
                "sh standby" => _sites[1..],
                _ => _sites[..1],
            })
            {
                printed = await RunAsync(site, commands);
                await writer.AwaitCommitAsync();
            }
        }
    }

    // As its unit does, only Patroni's own process is told to stop.
    private Task<string> RunAsync(Site site, string commands)
    {
        int pid = _patronis[site].Pid;
        string script = "sudo() { if [ $1 != systemctl ]; then \"$@\"; else "
            + $"kill {pid}; tail -s 0.1 -f --pid {pid} /dev/null; fi; }}\n"
            + commands.Replace("/run/haproxy", _tools);
        return Command.RunAsync("env", [.. site.OnHost, .. AsOwner(site), "bash", "-ec", script]);
    }

    // Waits until the checks have left only one server.
    private async Task AwaitProxyAsync(string name) => await Poll.UntilAsync(
        $"HAProxy leads to {name}",
        () => RunAsync(_sites[0], """
            echo 'show stat' | socat -t 30 stdio /run/haproxy/admin.sock |
                awk -F, '$2 ~ /^db/ && $18 !~ /^DOWN/ { print $2, $18 }'
            """),
        servers => Regex.IsMatch(servers, $"^{name} UP$"), Patience);

    private async Task StartProxyAsync()
    {
        var servers = _sites.Select(s => $"server db{NodeOf(s)} {s.Address}:5432 check port 8008");
        File.WriteAllText($"{_tools}/haproxy.cfg", $"""
            global
                maxconn 100
                stats socket {_tools}/admin.sock mode 666 level admin
            listen primary
                bind {_sites[0].Address}:{ProxyPort}
                timeout connect 30s
                timeout client 30m
                timeout server 30m
                timeout check 30s
                retries 0
                option httpchk GET /primary
                default-server inter 500ms fall 3 rise 1 on-marked-down shutdown-sessions
                {string.Join('\n', servers)}

            """);
        string libraries =
            string.Join(':', Directory.GetDirectories($"{InstalledTool.Unpacked}/usr/lib"));
        Owned.Push(new Daemon(
            _sites[0],
            [
                "env", $"LD_LIBRARY_PATH={libraries}", InstalledTool.Find("/usr/sbin/haproxy"),
                "-db", "-f", $"{_tools}/haproxy.cfg",
            ]));
        await AwaitProxyAsync("db1");
    }

    private string[] AsOwner(Site site) =>
    [
        "setpriv", "--reuid", TestRun.ServerUser, "--regid", TestRun.ServerUser, "--init-groups",
        "env", "-i", "-C", site.Root, $"PATH={TestRun.BinDirectory}:{_tools}:/usr/bin:/bin",
        $"PYTHONPATH={_tools}/dist-packages", $"HOME={site.Root}", "PGHOST=@pgraft", "SCOPE=shop",
        $"CONFIG={site.Root}/patroni.yml", $"PGDATA={site.Data}",
        "SERVERS=primary/db1 primary/db2 primary/db3",
    ];

    private int NodeOf(Site site) => Array.IndexOf(_sites, site) + 1;

    private async Task StartPatroniAsync()
    {
        _sites = await NewHostsAsync();
        _tools = await TestRun.NewDirectoryAsync("patroni");

        // The server's user may not be able to read the tree. An installed Patroni needs no copy.
        await Command.TryRunAsync(
            "sh", "-c", "cp -a \"$0\"/bin/patroni* \"$0\"/lib/python3/dist-packages \"$1\"",
            $"{TestRun.Top}/artifacts/tools/usr", _tools);
        LaunchStore();
        LaunchPatronis(isNew: true);
        await AwaitPatroniAsync("running|streaming", 3);
        await StartProxyAsync();
    }

    // The store outlives the Patronis, as etcd does. Their own Raft forgets its term when they all
    // stop, and a member may then never follow again.
    private void LaunchStore()
    {
        var site = _sites[0];
        File.WriteAllText($"{site.Root}/store.yml", $"""
            raft:
              data_dir: {site.Root}/store
              self_addr: {StoreAddress}
            """);
        Owned.Push(new Daemon(site, [.. AsOwner(site), "patroni_raft_controller", "store.yml"]));
    }

    private void LaunchPatronis(bool isNew)
    {
        foreach (var site in _sites)
        {
            File.WriteAllText($"{site.Root}/patroni.yml", ConfigurationOf(site, isNew));
            Owned.Push(_patronis[site] = new(site, [.. AsOwner(site), "patroni", "patroni.yml"]));
        }
    }

    private async Task AwaitPatroniAsync(string pattern, int times) => await Poll.UntilAsync(
        $"Patroni lists {pattern} {times} times",
        () => RunAsync(_sites[0], "patronictl -c patroni.yml list shop || :"),
        list => Regex.Count(list, pattern) == times, Patience);

    // In a new cluster, only the first one may create the database, or become the primary.
    private string ConfigurationOf(Site site, bool isNew) => $$"""
        scope: shop
        name: db{{NodeOf(site)}}
        restapi: {listen: "{{site.Address}}:8008", connect_address: "{{site.Address}}:8008"}
        raft: {partner_addrs: ["{{StoreAddress}}"]}
        tags: {nofailover: {{isNew && site != _sites[0]}} }
        watchdog: {mode: "off"}
        bootstrap:
          dcs: {loop_wait: 1, ttl: 60}
          initdb: [no-sync]
        postgresql:
          listen: {{site.Address}}:5432
          connect_address: {{site.Address}}:5432
          data_dir: {{site.Data}}
          basebackup: {checkpoint: fast}
          authentication:
            superuser: {username: {{TestRun.SuperUser}}, password: other}
            replication: {username: replicator, password: secret}
          parameters: {unix_socket_directories: "@pgraft", shared_buffers: 16MB}
          pg_hba: [local all all trust, "host all,replication all samenet md5"]
        """;
}

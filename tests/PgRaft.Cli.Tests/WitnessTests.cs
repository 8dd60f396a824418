// Two servers and a witness.
using PgRaft.Cli.Host;
using PgRaft.Cli.Services;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class WitnessTests : ProgramTest
{
    private const long ResidentLimitBytes = 32_000_000;

    [Fact]
    public async Task They_survive_the_loss_of_any_one_and_still_rewind()
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, witness) = (await JoinAsync(invitation), await NewSiteAsync());
        string[] join = [.. witness.Join(invitation), "--witness"];

        await second.ExpectAsync(3, "no witness of this cluster", join);
        await witness.ExpectAsync(2, "needed together", [.. join, "--key-file", "member.key"]);
        await witness.CutAsync("member.crt", join);
        await witness.ExpectAsync(0, "survives the loss of any one server", join);

        await IdlesSmallAsync(witness);
        Assert.False(File.Exists($"{witness.Data}/pgpass"));
        Assert.Matches(
            @"\n3 +\S+ +witness", await second.ExpectAsync(0, "healthy", "status"));
        Assert.Equal(2, (await first.ExpectAsync(0, "", "uri")).Split(',').Length);
        await first.ExpectAsync(3, "It is a witness", "switchover", "--to", "3");
        await witness.ExpectAsync(3, "runs already", "witness");
        await Poll.UntilAsync(
            "the witness tells its build",
            () => first.SqlAsync("SELECT count(build) FROM pgraft.get_builds()"), n => n == "3");
        Assert.DoesNotContain("log.txt", await witness.ExpectAsync(
            0, "The report is in", "report", "--output", $"{witness.Root}/report.tar.gz"));
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await first.CrashAsync();
        await second.AwaitAsync(6, "node 2 takes writes", "status");
        await first.PgCtlAsync("start");
        await first.AwaitHealthyAsync();
        Assert.Contains("a standby (rewind)", File.ReadAllText($"{first.Root}/log"));
        Assert.Equal("1", await second.SqlAsync("SELECT count(*) FROM pg_replication_slots"));
        await IdlesSmallAsync(witness);

        await Command.RunAsync("sh", "-c", $"kill -9 $(cat {witness.Data}/witness.pid)");
        await first.AwaitAsync(6, "node 3: it has not reported", "status");
        await second.SqlAsync("INSERT INTO t VALUES (3)");
        await witness.ExpectAsync(0, "Node 3 has joined", join);
        Assert.Equal("6", await second.SqlAsync("SELECT sum(i) FROM t"));
    }

    // A restore gives a cluster new secrets, so its former witness is one of another cluster.
    [Fact]
    public async Task The_witness_of_another_cluster_is_told_how_to_join()
    {
        var (_, invitation) = await NewClusterAsync();
        var witness = await NewSiteAsync();
        Directory.CreateDirectory(witness.Data);
        File.WriteAllText($"{witness.Data}/witness.conf", "");
        await Command.GiveToServerUserAsync(witness.Data);

        await witness.ExpectAsync(
            3, "pgraft remove --here", [.. witness.Join(invitation), "--witness"]);
    }

    [Fact]
    public async Task Two_commands_change_a_limit_on_both_servers()
    {
        var (first, invitation) = await NewClusterAsync();
        await first.ExpectAsync(0, "in force", "config", "set", "work_mem", "=", "'64 mb'");
        var (second, witness) = (await JoinAsync(invitation), await NewSiteAsync());
        await second.ExpectAsync(2, "not NAME=VALUE", "config", "set", "work_mem=64", "MB");
        await second.ExpectAsync(0, "Next: pgraft restart", "config", "set", "max_connections=70");
        await second.ExpectAsync(3, "writes would stop without node 2", "restart", "--pending");
        await witness.ExpectAsync(0, "has joined", [.. witness.Join(invitation), "--witness"]);

        await second.ExpectAsync(0, "has finished", "restart", "--pending");

        Assert.Equal("70", await first.SqlAsync("SHOW max_connections"));
        Assert.Equal("64MB", await second.SqlAsync("SHOW work_mem"));
        await first.AwaitHealthyAsync();
        await first.ExpectAsync(0, "in force", "config", "unset", "work_mem");
        Assert.Equal("4MB", await second.SqlAsync("SHOW work_mem"));
    }

    [Fact]
    public async Task It_takes_the_settings_of_the_cluster_that_matter_to_a_leader()
    {
        const string History = "SELECT compacted_revision > 0 FROM pgraft.kv";
        var (first, invitation) = await NewClusterAsync();
        await first.ExpectAsync(0, "in force", "config", "set", "pgraft.batch_size=50");
        await JoinAsync(invitation);
        var witness = await AddWitnessAsync(invitation);
        await first.SqlAsync("SELECT pgraft_transfer_leadership(3)");
        await first.SqlAsync("SELECT pgraft_kv_put('k', i::text) FROM generate_series(1, 20) i");

        await first.ExpectAsync(0, "in force", "config", "set", "pgraft.compaction_threshold=5");
        await first.ExpectAsync(0, "is a witness", "config", "set", "Pgraft.Election_Timeout=2s");
        await first.ExpectAsync(0, "Unset", "config", "unset", "pgraft.batch_size");

        await Poll.UntilAsync(
            "the leader compacts",
            () => first.SqlAsync($"SELECT pgraft_kv_put('k', ''); {History}"),
            answer => answer == "t\nt");
        await Poll.UntilAsync(
            "it has them for its next start",
            () => File.ReadAllText($"{witness.Data}/cluster.conf")
                == "pgraft.compaction_threshold = '5'\npgraft.election_timeout = '2s'\n");
        Assert.DoesNotContain("batch_size", File.ReadAllText($"{witness.Data}/witness.conf"));
        Assert.Contains("needs a restart", File.ReadAllText($"{witness.Data}/witness.log"));
    }

    [Theory]
    [InlineData("pgraft.election_timeout = 100")]
    [InlineData("pgraft.election_timeout")]
    public async Task A_value_of_the_cluster_never_keeps_it_from_starting(string ofCluster)
    {
        var witness = await NewSiteAsync();
        Directory.CreateDirectory(witness.Data);
        File.WriteAllText($"{witness.Data}/cluster.conf", ofCluster);

        // It ends once it has started.
        File.WriteAllText(
            $"{witness.Data}/witness.conf",
            "pgraft.auth_enabled = on\npgraft.cluster_secret_file = gone");
        await Command.GiveToServerUserAsync(witness.Root);

        Assert.Contains(
            "without the cluster's settings", await witness.ExpectAsync(1, "starting", "witness"));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task It_stays_small_while_it_idles()
    {
        var (_, invitation) = await NewClusterAsync();
        await JoinAsync(invitation);
        var witness = await AddWitnessAsync(invitation);
        await IdlesSmallAsync(witness);

        // The length of the measurement; nothing is waited for.
        await Task.Delay(TimeSpan.FromSeconds(120), TestContext.Current.CancellationToken);

        long resident = await ResidentBytesAsync(witness);
        TestContext.Current.TestOutputHelper?.WriteLine($"resident: {resident / 1e6:F1} MB");
        Assert.InRange(resident, 1, ResidentLimitBytes);
    }

    [Fact]
    public void Only_pages_that_a_file_of_code_still_has_are_given_back()
    {
        string[] smaps =
        [
            "1000-2000 r--p 00000000 fe:00 7      /opt/my tools/pgraft", "Anonymous:     0 kB",
            "2000-a000 r-xp 00001000 fe:00 7      /opt/my tools/pgraft", "Anonymous:     0 kB",
            "a000-b000 r--p 00009000 fe:00 7      /opt/my tools/pgraft", "Anonymous:    40 kB",
            "b000-c000 rw-p 0000a000 fe:00 7      /opt/my tools/pgraft", "Anonymous:     0 kB",
            "c000-d000 r--p 00000000 fe:00 8      /etc/ld.so.cache", "Anonymous:     0 kB",
            "d000-e000 r-xp 00000000 00:00 0 ", "Anonymous:     0 kB",
        ];

        Assert.Equal([(0x1000, 0x2000), (0x2000, 0xa000)], MappedFiles.Unchanged(smaps));
    }

    [Theory]
    [InlineData("\uFEFFpgraft.prot = 7001 # Raft\r\n", "no setting pgraft.prot")]
    [InlineData("PGRAFT.PORT '70o1'", "\"70o1\" is not a number")]
    [InlineData("\n pgraft.zone = 'A\n", "line 2 of")]
    [InlineData("pgraft.auth_enabled = on\npgraft.cluster_secret_file = gone", "has failed")]
    public async Task A_mistake_in_its_file_is_named(string settings, string cause)
    {
        var witness = await NewSiteAsync();
        Directory.CreateDirectory(witness.Data);
        File.WriteAllText($"{witness.Data}/witness.conf", settings);
        await Command.GiveToServerUserAsync(witness.Root);

        await witness.ExpectAsync(1, cause, "witness");
    }

    [Fact]
    public async Task Its_unit_is_one_that_systemd_accepts()
    {
        Assert.SkipUnless(File.Exists("/usr/bin/systemd-analyze"), "systemd is not installed");
        string unit = $"{(await NewSiteAsync()).Root}/pgraft-witness.service";
        File.WriteAllText(
            unit, OwnService.Witness.TextOf(Site.Program, "/srv/100% \"w\"", "postgres"));

        var result = await Command.TryRunAsync("systemd-analyze", "verify", unit);

        Assert.Equal((0, ""), (result.Status, result.Output.Trim()));
    }

    // .NET would not read a file that is locked.
    private static async Task<long> ResidentBytesAsync(Site witness) =>
        ServerProcesses.ResidentBytes(
            int.Parse(await Command.RunAsync("cat", $"{witness.Data}/witness.pid"), null));

    private static Task<long> IdlesSmallAsync(Site witness) => Poll.UntilAsync(
        "the witness is small", () => ResidentBytesAsync(witness),
        bytes => bytes < ResidentLimitBytes);
}

// pgraft adopt on a cluster that was set up by hand. PatroniTests has servers without pgraft.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class AdoptTests : AdoptionTest
{
    private const string Security = """
        SELECT current_setting('pgraft.tls_enabled'), current_setting('pgraft.auth_enabled'),
            current_setting('pgraft.previous_security'),
            current_setting('pgraft.replication_conninfo') LIKE 'user=pgraft_replicator %'
        """;

    [Fact]
    [Trait("Category", "timed")]
    public async Task A_cluster_is_adopted_under_load_and_then_every_verb_works()
    {
        var sites = await NewHandMadeClusterAsync();
        var (first, second, third) = (sites[0], sites[1], sites[2]);
        await first.ExpectAsync(3, "pgraft adopt", "init", "--address", first.Address);
        await first.ExpectAsync(3, "pgraft adopt", "token");
        await second.ExpectAsync(3, "on the primary first", "adopt");
        await first.ExpectAsync(2, "another --name", "adopt", "--name", "other");
        await using var writer = await Writer.StartAsync(sites);

        string[] adopt = AdoptCommand(await first.JsonAsync("adopt"));
        await second.ExpectAsync(3, "was adopted first", "adopt");
        await second.ExpectAsync(0, "Still to adopt, or unreachable: node 3", adopt);
        Assert.Equal("on|on|member_key|f", await second.SqlAsync(Security));
        await second.ExpectAsync(6, "pgraft.previous_security", "check");
        var fourth = await NewSiteAsync();
        string[] join = fourth.Join(await second.JsonAsync("token"));
        await fourth.ExpectAsync(3, "are not adopted yet", join);
        await third.ExpectAsync(0, "all members now require", adopt);

        TimeLimit.Check("longest pause", await writer.StopAsync(), TimeSpan.FromSeconds(2));
        Assert.Equal("f", await first.SqlAsync("SELECT pg_is_in_recovery()"));
        foreach (var site in sites)
        {
            await writer.AssertNothingLostAsync(site);
            Assert.Equal("on|on|off|t", await site.SqlAsync(Security));
            Assert.False(Path.Exists($"{site.Root}/votes") || Path.Exists($"{site.Data}/pgraft"));
            AssertNotCopiedNeedlessly(site);
        }

        await first.AwaitHealthyAsync();
        await third.ExpectAsync(0, "Node 3 follows", "reinit");
        await fourth.ExpectAsync(0, "Node 4 has joined", join);
        await first.AwaitHealthyAsync();
        await first.CrashAsync();
        await first.AwaitAsync(6, "takes writes", "status");
        await writer.AssertNothingLostAsync(fourth);
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_secret_stays_and_a_member_that_is_not_adopted_can_be_the_primary_meanwhile()
    {
        string secret = $"{await TestRun.NewDirectoryAsync("secret")}/secret";
        await Command.TryRunAsServerUserAsync(
            "sh", "-c", $"umask 077; echo 0123456789abcdef >{secret}");
        var sites = await NewHandMadeClusterAsync(
            $"pgraft.auth_enabled = on\npgraft.cluster_secret_file = '{secret}'");
        string[] adopt = AdoptCommand(await sites[0].JsonAsync("adopt"));
        await sites[1].ExpectAsync(0, "Still to adopt", adopt);
        Assert.Equal("on|on|secret|f", await sites[1].SqlAsync(Security));

        await sites[0].ExpectAsync(0, "Node 3 is the primary", "switchover", "--to", "3");
        await sites[2].AwaitHealthyAsync();
        await sites[2].SqlAsync("INSERT INTO t VALUES (2)");
        await sites[2].ExpectAsync(0, "all members now require", adopt);

        Assert.Equal("f", await sites[2].SqlAsync("SELECT pg_is_in_recovery()"));
        Assert.Equal(File.ReadAllText(secret), File.ReadAllText($"{sites[2].Home}/secret"));
        await AwaitSqlAsync(sites[1], "SELECT sum(i) FROM t", "3");
        await sites[0].AwaitHealthyAsync();
    }

    // These are the steps of "Disks" in the manual's page on hosts.
    [Fact]
    [Trait("Category", "long")]
    public async Task A_member_whose_votes_were_moved_out_is_rewound_and_then_adopted()
    {
        var sites = await NewHandMadeClusterAsync();
        var third = sites[2];
        await third.PgCtlAsync("stop");
        Directory.Move($"{third.Data}/pgraft", $"{third.Root}/votes");
        File.AppendAllText(
            $"{third.Data}/postgresql.conf", $"pgraft.data_dir = '{third.Root}/votes'\n");
        await third.PgCtlAsync("start");
        await third.AwaitHealthyAsync();

        await third.ExpectAsync(0, "Node 3 is the primary", "switchover", "--to", "3");
        await third.AwaitHealthyAsync();
        await third.CrashAsync();
        await AwaitSqlAsync(
            sites[0], "SELECT count(*) FROM pgraft.cluster WHERE role = 'primary' AND node_id < 3",
            "1");
        await third.PgCtlAsync("start");
        await third.AwaitHealthyAsync();
        Assert.Contains("a standby (rewind)", File.ReadAllText($"{third.Root}/log"));

        await third.ExpectAsync(0, "Node 3 is the primary", "switchover", "--to", "3");
        await third.AwaitHealthyAsync();
        string[] adopt = AdoptCommand(await third.JsonAsync("adopt"));
        await sites[0].ExpectAsync(0, "Still to adopt", adopt);
        await sites[1].ExpectAsync(0, "all members now require", adopt);
        await third.AwaitHealthyAsync();
        Assert.All(sites, site => Assert.DoesNotContain(
            "standby (clone)", File.ReadAllText($"{site.Root}/log")));
    }

    // A former primary may need a rewind, which node 3 refuses as long as its votes are inside its
    // data directory. That is the only reason for a copy.
    private static void AssertNotCopiedNeedlessly(Site site)
    {
        string log = File.ReadAllText($"{site.Root}/log");
        Assert.True(
            !log.Contains("standby (clone)") || log.Contains("pgraft_refuses_pg_rewind"), log);
    }
}

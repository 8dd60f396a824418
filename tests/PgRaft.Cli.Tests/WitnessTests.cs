// Two servers and a witness.
using PgRaft.Cli.Witness;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class WitnessTests : ProgramTest
{
    [Fact]
    public async Task They_survive_the_loss_of_any_one_and_still_rewind()
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, witness) = (await JoinAsync(invitation), await NewSiteAsync());
        string[] join = [.. witness.Join(invitation), "--witness"];

        await second.ExpectAsync(3, "no witness of this cluster", join);
        await witness.CutAsync("member.crt", join);
        await witness.ExpectAsync(0, "survives the loss of any one server", join);

        Assert.False(File.Exists($"{witness.Data}/pgpass"));
        Assert.Matches(@"\n3 +witness", await second.ExpectAsync(0, "healthy", "status"));
        Assert.Equal(2, (await first.ExpectAsync(0, "", "uri")).Split(',').Length);
        await first.ExpectAsync(3, "It is a witness", "switchover", "--to", "3");
        await witness.ExpectAsync(3, "runs already", "witness");
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await first.CrashAsync();
        await second.AwaitAsync(6, "node 2 takes writes", "status");
        await first.PgCtlAsync("start");
        await first.AwaitHealthyAsync();
        Assert.Contains("a standby (rewind)", File.ReadAllText($"{first.Root}/log"));
        Assert.Equal("1", await second.SqlAsync("SELECT count(*) FROM pg_replication_slots"));

        await Command.RunAsync("sh", "-c", $"kill -9 $(cat {witness.Data}/witness.pid)");
        await first.AwaitAsync(6, "node 3: it has not reported", "status");
        await second.SqlAsync("INSERT INTO t VALUES (3)");
        await witness.ExpectAsync(0, "Node 3 has joined", join);
        Assert.Equal("6", await second.SqlAsync("SELECT sum(i) FROM t"));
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
        File.WriteAllText(unit, WitnessUnit.TextOf(Site.Program, "/srv/100% \"w\"", "postgres"));

        var result = await Command.TryRunAsync("systemd-analyze", "verify", unit);

        Assert.Equal((0, ""), (result.Status, result.Output.Trim()));
    }
}

// What "pgraft run" makes of a container's command, variables and file, and single decisions.
using System.Diagnostics;
using PgRaft.Cli.Member;
using PgRaft.Cli.Services;

namespace PgRaft.Cli.Tests;

public sealed class ContainerInputTests
{
    private const string Long = "0123456789abcdef0123456789abcdef";

    private static readonly Roster Three =
        Wishes.Read(Given("MEMBERS=db0, DB1\ndb2:5433", "FORMER=db*")).Roster;

    [Theory]
    [InlineData("", true)]
    [InlineData("postgres", true)]
    [InlineData("-c port=5433", true)]
    [InlineData("--version", false)]
    [InlineData("postgres --describe-config", false)]
    [InlineData("psql -U postgres", false)]
    public void Options_alone_are_the_servers_and_other_commands_run_as_they_are(
        string command, bool isServer) => Assert.Equal(
        isServer,
        Supervisor.IsServer(
            Supervisor.WholeCommand(command.Split(' ', StringSplitOptions.RemoveEmptyEntries))));

    [Fact]
    public void A_half_created_database_is_deleted_with_its_server_and_its_WAL_on_another_volume()
    {
        var top = Directory.CreateTempSubdirectory("pgraft.");
        string data = top.CreateSubdirectory("data").FullName;
        var wal = top.CreateSubdirectory("wal");
        wal.CreateSubdirectory("archive_status");
        Directory.CreateSymbolicLink($"{data}/pg_wal", wal.FullName);
        File.WriteAllText($"{top.CreateSubdirectory("data.pgraft").FullName}/creating", "");
        using var server = Process.Start(
            new ProcessStartInfo("env", ["--default-signal", "sh", "-c", "echo; read -r line"])
            {
                WorkingDirectory = data,
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
            })!;
        server.StandardOutput.ReadLine();
        File.WriteAllText($"{data}/postmaster.pid", $"{server.Id}\n");

        new Volume(new(data, data)).DiscardHalfCreated();

        string[] left = [.. Directory.GetFileSystemEntries(data),
            .. Directory.GetFileSystemEntries(wal.FullName)];
        top.Delete(recursive: true);
        Assert.Empty(left);
    }

    [Theory]
    [InlineData("pgdata", "", true)]
    [InlineData("pgdata", "/18/docker", true)]
    [InlineData("pgdata", "/data", true)]
    [InlineData("18/docker", "/17/docker", true)]
    [InlineData("18/docker", "/data/pgdata", true)]
    [InlineData("pgdata", "/pgdata.old.20260301-140500", false)]
    public void No_cluster_begins_beside_the_database_of_another_image(
        string own, string other, bool waits)
    {
        var top = Directory.CreateTempSubdirectory("pgraft.");
        string data = top.CreateSubdirectory(own).FullName;
        File.WriteAllText($"{Directory.CreateDirectory($"{top}{other}").FullName}/PG_VERSION", "");
        var facts = new Facts("db0", new Wishes(["db0"]).Roster, Contents.Empty)
        {
            Stray = new Volume(new(data, data)).FindStray(),
        };
        top.Delete(recursive: true);
        Assert.Equal(waits ? Deed.Wait : Deed.Begin, Decision.Of(facts).Deed);
        Assert.Equal(Deed.Join, Decision.Of(facts with { Cluster = new("db1", []) }).Deed);
    }

    [Fact]
    public void The_wait_of_a_stop_needs_a_unit()
    {
        Assert.Equal(TimeSpan.FromSeconds(150), Given("STOP_WAIT=2m30s\n").StopWait);
        Assert.Equal(TimeSpan.Zero, Given().StopWait);
        Assert.Throws<CommandException>(() => Given("STOP_WAIT=150").StopWait);
    }

    [Fact]
    public void Variables_become_settings_except_secrets_and_those_of_services()
    {
        var variables = Given(
            "INITIAL_CLUSTER=1=a:7001, 2=b:7001", "ZONE=a", "METRICS_PORT=9101", "TOKEN=t",
            $"SECRET={Long}", "PORT=tcp://10.0.0.7:7001", "PORT_7001_TCP_PORT=7001",
            "SERVICE_HOST=10.0.0.7", "SERVICE_PORT_RAFT=7001", "HTTP_PORT=tcp://10.0.0.8:80");
        const string Always =
            "-c|pgraft.initial_cluster=1=a:7001, 2=b:7001|-c|pgraft.metrics_port=9101";
        Assert.Equal(Always, string.Join('|', variables.Settings(isSetUp: false)));
        Assert.Equal($"{Always}|-c|pgraft.zone=a", string.Join('|', variables.Settings(true)));
        Assert.Null(variables["PORT"]);
        Assert.DoesNotContain(variables.Inherited, v => v.Value is Long or "t");
    }

    [Fact]
    public void A_secret_stands_for_the_same_token_in_every_release_and_a_short_one_is_refused()
    {
        Assert.Equal(
            "00000000.0ffc42c7bd8a0c9aee9a1549c66a3d6b512b130eae7ec4171e50685fbc0d8bdf",
            $"{Given($"SECRET={Long}\n").ReadToken()}");
        var refusal = Assert.Throws<CommandException>(Given("SECRET=hunter2").ReadToken);
        Assert.DoesNotContain("hunter2", refusal.Message + refusal.Hint);
        Assert.Contains("no secret", Assert.Throws<CommandException>(Given().ReadToken).Message);
    }

    [Theory]
    [InlineData("""{"members": ["a"], "setings": {}}""", "setings")]
    [InlineData("""{"members": []}""", "is empty")]
    [InlineData("""{"members": ["a b"]}""", "not a host name")]
    [InlineData("""{"members": ["a"], "application": {"user": "u"}}""", "database")]
    [InlineData("members: [a]", "does not describe a cluster")]
    public void A_mistake_in_the_clusters_file_is_named(string text, string named)
    {
        string file = Path.GetTempFileName();
        File.WriteAllText(file, text);
        var failure =
            Assert.Throws<CommandException>(() => Wishes.Read(Given($"CLUSTER_FILE={file}")));
        File.Delete(file);
        Assert.Contains(named, failure.Message + failure.Detail);
    }

    [Fact]
    public void A_password_that_has_not_changed_is_recognized()
    {
        Assert.True(ReplicationLogin.IsVerifierOf("one", ReplicationLogin.VerifierOf("one")));
        Assert.False(ReplicationLogin.IsVerifierOf("two", ReplicationLogin.VerifierOf("one")));
        Assert.False(ReplicationLogin.IsVerifierOf("one", "md5abc"));
    }

    [Fact]
    public void A_volume_of_another_database_is_never_set_aside() => Assert.Equal(
        Deed.Serve,
        Decide(Contents.Member, new("db0", [new(1, "db0", false)]) { IsOwnDatabase = false }).Deed);

    [Fact]
    public void A_member_follows_its_database_into_another_major_version() => Assert.Equal(
        Deed.Follow,
        Decide(Contents.Member, new("db0", []) { IsOwnDatabase = false, IsSuccessor = true }).Deed);

    [Fact]
    public void A_member_that_an_unfinished_upgrade_has_removed_keeps_its_data()
    {
        var facts = new Facts("db1", Three, Contents.Member)
        {
            Own = new(2, "db1", false),
            Cluster = new("db0", [new(1, "db0", false)]),
            Latest = [new("db0", null, Three.Digest) { IsUpgrading = true }],
        };
        Assert.Equal(Deed.Serve, Decision.Of(facts).Deed);
        Assert.Equal(Deed.JoinAgain, Decision.Of(facts with { Latest = [] }).Deed);
    }

    [Theory]
    [InlineData(null, "/b", "/a /b")]
    [InlineData(null, "none", "/a")]
    [InlineData("/a", "/b", "")]
    [InlineData("/b", "/b", "/a")]
    [InlineData("/c", "/b", "/a /b")]
    public void A_new_cluster_looks_for_another_database_in_both_repositories(
        string? restored, string second, string places)
    {
        var beginning = new Beginning(
            restored is null ? null : new(restored), new("/a", SecondRepo: second));
        Assert.Equal(places, string.Join(' ', beginning.FindNewPlaces().Select(p => p.Name)));
    }

    [Fact]
    public void A_former_self_that_is_still_heard_is_not_removed() =>
        Assert.Equal(Deed.Wait, Decide(Contents.Empty, new("db0", [new(2, "db1", false)])).Deed);

    [Fact]
    public void The_primary_removes_a_replaced_replica_and_no_host_that_is_not_former()
    {
        Seat[] seats = [new(2, "db1", false), new(3, "elsewhere", true), new(4, null, true, true)];
        Assert.Equal(Deed.Serve, Decide(Contents.Member, new("db1", seats)).Deed);
        seats = [.. seats, new(5, "far", true, true), new(6, "far", false, true)];
        Assert.Equal(5, Decide(Contents.Member, new("db1", seats)).NodeId);
    }

    private static Decision Decide(Contents contents, Sight sight) => Decision.Of(
        new("db1", Three, contents)
        {
            Own = new(2, "db1", false),
            Cluster = sight,
            IsPrimary = sight.Host == "db1",
        });

    private static Variables Given(params string[] variables) => new(
        variables.Select(v => v.Split('=', 2)).ToDictionary(v => $"PGRAFT_{v[0]}", v => v[1]));
}

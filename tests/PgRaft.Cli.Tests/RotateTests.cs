// pgraft rotate on servers: writes go on, and what a removed host still has is of no use.
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class RotateTests : BackupTest
{
    private const string Epoch = "SELECT epoch FROM pgraft.failover";

    [Fact]
    public async Task Writes_go_on_and_a_removed_host_has_no_way_in_afterwards()
    {
        var (all, invitation) = await StartAsync(4, "archive_mode = on\nlog_statement = all\n");
        var (sites, removed) = (all[..3], all[3]);
        await sites[0].ExpectAsync(0, "", "remove", "4");
        await sites[0].ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await removed.ExpectAsync(3, "must not learn the new secrets", "rotate");
        await removed.AwaitAsync(3, "it was removed from its cluster", "recover", "--check");
        await sites[0].AwaitHealthyAsync();
        var (login, token) = (LoginOf(removed), JoinToken.Parse($"{invitation["token"]}"));
        using var session = login.Open(ServerOf(sites[0]), Session.Patient);
        using var ofToken = TokenLogin.LogIn(ServerOf(sites[0]), token);
        ofToken.Execute("""
            BEGIN READ WRITE; CREATE TEMP TABLE keeps_the_role (); COMMIT;
            BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT
            """);
        Assert.True(await AdmitsAsync(sites[0], removed));
        string epoch = await sites[0].SqlAsync(Epoch);
        await using var writer = await Writer.StartAsync(sites);

        string printed = await sites[1].ExpectAsync(0, "The rotation has finished", "rotate");

        var pause = await writer.StopAsync();
        TestContext.Current.SendDiagnosticMessage($"the longest pause was {pause}");
        Assert.True(TestRun.SharesMachine || pause < TimeSpan.FromSeconds(2), $"{pause}");
        Assert.DoesNotContain("has left members behind", printed);
        Assert.Equal(epoch, await sites[0].SqlAsync(Epoch));
        Assert.Throws<CommandException>(() => session.Value("1"));
        Assert.Throws<CommandException>(() => ofToken.Value("pgraft.enroll()"));
        foreach (var site in sites)
        {
            Assert.Equal("28P01", Assert.Throws<CommandException>(
                () => login.Open(ServerOf(site), Session.Patient)).SqlState);
            Assert.Throws<CommandException>(() => TokenLogin.Fetch(ServerOf(site), token));
            Assert.False(await AdmitsAsync(site, removed));
            Assert.True(await AdmitsAsync(site, sites[0]));
            AssertRotated(site, sites[0], removed);
        }

        await sites[0].ExpectAsync(0, "is complete", "backup");
        await sites[0].AwaitHealthyAsync();
        await sites[0].CrashAsync();
        await sites[1].AwaitAsync(6, "takes writes", "status");
        await sites[0].PgCtlAsync("start");
        await sites[0].AwaitHealthyAsync();
        await writer.AssertNothingLostAsync(sites[0]);
    }

    [Fact]
    public async Task One_that_is_cut_off_gives_tokens_nothing_and_continues_on_another_host()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);
        var token = JoinToken.Parse($"{invitation["token"]}");
        string[] obstacles =
            [$"{second.Home}/rotation/secrets.json.pgraft-new", $"{second.Home}/pgpass.pgraft-new"];
        await Command.TryRunAsServerUserAsync("mkdir", ["-p", .. obstacles]);
        await first.CutAsync("secrets.json", ["rotate"]);

        await first.AwaitAsync(5, obstacles[0], "rotate", "--timeout", "1s");
        Directory.Delete(obstacles[0]);
        await second.ExpectAsync(3, "another rotation has not finished on node 1", "rotate");
        await first.AwaitAsync(5, obstacles[1], "rotate", "--timeout", "1s");

        Assert.Contains("are being replaced", Assert.Throws<CommandException>(
            () => TokenLogin.FetchAny(ServerOf(first), token)).Message);
        await first.ExpectAsync(6, "a rotation has not finished", "check");
        Assert.Contains("only a member may", await first.TrySqlAsync(
            "CREATE ROLE a IN ROLE pgraft_admin; SET SESSION AUTHORIZATION a; "
                + "SELECT pgraft.rotate('')"));
        Directory.Delete(obstacles[1]);
        await Poll.UntilAsync(
            "the standby takes the new password by itself",
            () => second.SqlAsync("SELECT pgraft.inspect_host()"),
            _ => LoginOf(first) == LoginOf(second), TimeSpan.FromSeconds(60));
        var result = await second.JsonAsync("rotate");
        Assert.Equal(
            """["secret","password","tokens","authority"]""", result["replaced"]!.ToJsonString());
        Assert.DoesNotContain("rotation", (await first.TryRunAsync(["check"])).Output);
    }

    [Fact]
    public async Task A_standby_that_has_missed_the_new_password_follows_the_next_primary()
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, third) = (await JoinAsync(invitation), await JoinAsync(invitation));
        var old = LoginOf(first);
        await first.AwaitHealthyAsync();
        await first.SqlAsync("SELECT pgraft_maintenance('10 min')");

        // The rotation stops at the change of the password, which is taken back and made again.
        await third.SqlAsync("SELECT pg_wal_replay_pause()");
        await first.AwaitAsync(5, "node 3 has not replayed", "rotate", "--timeout", "1s");
        await first.SqlAsync(
            $"ALTER ROLE pgraft_replicator PASSWORD '{ReplicationLogin.VerifierOf(old.Password)}'");
        await Poll.UntilAsync(
            "all go back to the old password, as after a failover that has lost the change",
            () => LoginOf(first) == old && LoginOf(second) == old && LoginOf(third) == old,
            TimeSpan.FromSeconds(90));
        await third.CrashAsync();
        await first.SqlAsync("SELECT pgraft.rotate('password')");
        await first.SqlAsync("INSERT INTO t VALUES (2); SELECT pgraft_maintenance()");
        await first.CrashAsync();
        await third.PgCtlAsync("start");

        await Poll.UntilAsync(
            "the third follows the second", () => third.TrySqlAsync("SELECT sum(i) FROM t"),
            sum => sum == "3", TimeSpan.FromSeconds(90));
        await first.PgCtlAsync("start");
        await second.AwaitHealthyAsync();
        await third.ExpectAsync(0, "The rotation has finished", "rotate");
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task Read_replicas_take_part_and_two_witnesses_wait_for_each_other()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);
        Site[] others = [await NewSiteAsync(), await NewSiteAsync(), await NewSiteAsync()];
        var (delayed, witnesses) = (others[0], others[1..]);
        await delayed.ExpectAsync(
            0, "has joined", [.. delayed.Join(invitation), "--replica", "--delay", "1h"]);
        foreach (var witness in witnesses)
        {
            await witness.ExpectAsync(0, "has joined", [.. witness.Join(invitation), "--witness"]);
        }

        await delayed.CrashAsync();
        await first.ExpectAsync(3, "node 3 does not answer, and would be locked out", "rotate");
        await Command.TryRunPostgresAsync(
            TestRun.BinDirectory, "pg_ctl", "start", "-D", delayed.Data, "-l",
            $"{delayed.Root}/log");
        string printed = (await first.AwaitAsync(5, "until its delay has", "rotate")).Output;
        string[] command =
            printed.Split('\n').Single(line => line.StartsWith("pgraft rotate ")).Split(' ')[1..];

        await witnesses[0].ExpectAsync(5, "node 5 must still get", [.. command, "--timeout", "1s"]);
        await witnesses[1].ExpectAsync(0, "The rotation has finished", command);
        await witnesses[0].ExpectAsync(0, "The rotation has finished", command);

        Assert.Single(((string[])[second.Home, delayed.Home, .. witnesses.Select(w => w.Data)])
            .Select(home => File.ReadAllText($"{home}/secret")).Distinct());
        var token = JoinToken.Parse($"{invitation["token"]}");
        Assert.Contains("cannot tell whether the token", Assert.Throws<CommandException>(
            () => TokenLogin.Fetch(ServerOf(delayed), token)).Message);
        await first.AwaitAsync(0, "Node 2 is the primary", "switchover");
        await InsertAsync(second, 2);
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task After_a_recovery_it_warns_that_old_members_will_take_writes()
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, third) = (await JoinAsync(invitation), await JoinAsync(invitation));
        await first.AwaitHealthyAsync();
        await Task.WhenAll(first.CrashAsync(), second.CrashAsync());
        await third.AwaitAsync(0, "runs with this server alone", "recover");

        await third.ExpectAsync(0, "they can no longer notice that", "rotate");

        await Task.WhenAll(first.PgCtlAsync("start"), second.PgCtlAsync("start"));
        await first.AwaitAsync(6, "takes writes", "status");

        // This is the way out that rotate.md names.
        await Task.WhenAll(first.CrashAsync(), second.CrashAsync());
        await first.ExpectAsync(
            0, "has joined", [.. first.Join(await third.JsonAsync("token")), "--replace"]);
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_host_that_was_removed_does_not_continue_the_rotation_that_it_has_begun()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);
        string obstacle = $"{first.Home}/rotation/secrets.json.pgraft-new";
        await Command.TryRunAsServerUserAsync("mkdir", "-p", obstacle);
        await second.AwaitAsync(5, obstacle, "rotate", "--timeout", "1s");
        Directory.Delete(obstacle);
        await first.AwaitAsync(0, "", "remove", "2");

        // A server that knows of its removal refuses first. Without it, the command asks the other.
        await second.PgCtlAsync("stop");
        string printed = await second.ExpectAsync(3, "must not learn the new secrets", "rotate");

        Assert.Contains("continues the rotation", printed);
    }

    private static Endpoint ServerOf(Site site) => new(site.Address, site.Port);

    private static ReplicationLogin LoginOf(Site site) =>
        ReplicationLogin.Parse(File.ReadAllText($"{site.Home}/pgpass"))!;

    // The log has every statement with its arguments.
    private static void AssertRotated(Site site, Site member, Site removed)
    {
        string log = File.ReadAllText($"{site.Root}/log");
        Assert.Contains("requires a new cluster secret", log);
        Assert.DoesNotContain(LoginOf(site).Password, log);
        Assert.DoesNotContain(File.ReadAllText($"{site.Home}/secret").Trim(), log);
        foreach (string name in (string[])["secret", "pgpass", "authority.crt", "authority.key"])
        {
            string text = File.ReadAllText($"{site.Home}/{name}");
            Assert.Equal(File.ReadAllText($"{member.Home}/{name}"), text);
            Assert.DoesNotContain(File.ReadAllText($"{removed.Home}/{name}"), text);
        }

        Assert.Equal([$"{site.Home}/secret"], Directory.GetFiles(site.Home, "secret*"));
    }

    // Whether the Raft port takes a host's certificate, and answers the challenge for the secret.
    private static async Task<bool> AdmitsAsync(Site member, Site caller)
    {
        var cancellation = TestContext.Current.CancellationToken;
        using var certificate = X509Certificate2.CreateFromPemFile(
            $"{caller.Home}/member.crt", $"{caller.Home}/member.key");
        var policy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
        };
        policy.CustomTrustStore.ImportFromPemFile($"{member.Home}/authority.crt");
        using var client = new TcpClient(member.Address, member.RaftPort);
        await using var tls = new SslStream(client.GetStream());
        try
        {
            await tls.AuthenticateAsClientAsync(
                new SslClientAuthenticationOptions
                {
                    TargetHost = member.Address,
                    CertificateChainPolicy = policy,
                    ClientCertificateContext =
                        SslStreamCertificateContext.Create(certificate, null, offline: true),
                },
                cancellation);
            await tls.WriteAsync((byte[])[.. "PGRAFTAU"u8, .. new byte[32]], cancellation);
            return await tls.ReadAsync(new byte[1], cancellation) == 1;
        }
        catch (Exception e) when (e is IOException or AuthenticationException)
        {
            return false;
        }
    }
}

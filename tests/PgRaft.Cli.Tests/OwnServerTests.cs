// What commands do and say when a host's own server runs, but cannot answer them.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class OwnServerTests : ProgramTest
{
    // After a switchover the former primary is like this for a moment. The other servers admit its
    // host only as the members' role.
    [Fact]
    public async Task An_order_for_a_superuser_waits_until_the_own_server_hears_the_leader()
    {
        var (first, invitation) = await NewClusterAsync();
        await JoinAsync(invitation);
        var third = await JoinAsync(invitation);
        await first.AwaitHealthyAsync();
        int worker = ServerProcesses.WorkerOf(int.Parse(third.Pid, null));
        ServerProcesses.Freeze(worker);
        await third.AwaitAsync(6, "it has not reported recently", "status");

        string refusal = await third.ExpectAsync(
            3, "only a superuser may change", "config", "set", "work_mem=7MB");

        Assert.Matches("Waiting +this server", refusal);
        Assert.Contains("Detail: this server", refusal);
        ServerProcesses.Kill(worker);
        await third.ExpectAsync(0, "work_mem", "config", "set", "work_mem=7MB");

        // Neither a missing password nor a stopped server is waited for.
        await first.SqlAsync($"ALTER ROLE {TestRun.SuperUser} PASSWORD 'local'");
        first.Variables = [.. first.Variables, "PGPASSWORD=local"];
        await first.AwaitAsync(
            0, "in force", "hba", "add", "--before", "1",
            $"local postgres {TestRun.SuperUser} scram-sha-256");
        refusal = await third.ExpectAsync(3, "No password", "config", "set", "work_mem=8MB");
        Assert.DoesNotContain("Waiting", refusal);
        await third.PgCtlAsync("stop");
        refusal = await third.ExpectAsync(
            3, "Detail: this server: no server runs", "hba", "add", "local shop all reject");
        Assert.DoesNotContain("Waiting", refusal);
    }

    // Each function of the extension fails like these once the package is removed.
    [Fact]
    public async Task A_missing_library_is_named_by_the_check_and_the_report()
    {
        var (site, _) = await NewClusterAsync();
        await site.SqlAsync("""
            UPDATE pg_proc SET probin = '$libdir/pgraft.removed'
            WHERE probin = '$libdir/pgraft'
                AND proname IN ('get_coded_findings', 'get_endpoint_health')
            """);

        var check = await site.TryRunAsync(["check"]);
        string report = await site.ExpectAsync(
            0, "has ended: could not access file", "report", "--output", $"{site.Root}/report.tgz");

        Assert.Contains("pgraft's package is missing on its host", check.Output);
        Assert.DoesNotContain("was lost", report);
    }
}

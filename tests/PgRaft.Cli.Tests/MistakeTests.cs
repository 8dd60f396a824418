// What a new administrator gets wrong: it is refused, or gets its cause and the remedy.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class MistakeTests : ProgramTest
{
    [Fact]
    public async Task The_rules_of_failover_are_taken_as_people_type_them()
    {
        var (site, _) = await NewClusterAsync();

        await site.ExpectAsync(2, "its unit", "config", "set", "mode=async", "failover_after=3000");
        await site.ExpectAsync(2, "its unit", "config", "set", "max_lag=64");
        await site.ExpectAsync(2, "mode=async", "config", "set", "standbys=0");
        await site.ExpectAsync(2, "async, sync or strict", "config", "set", "mode=synchronous");
        await site.ExpectAsync(2, "always has a value", "config", "unset", "mode");
        await site.ExpectAsync(
            2, "at least twice", "config", "set", "mode=async", "work_mem=6MB", "max_wal_size=16");
        await site.ExpectAsync(0, "Nothing is set", "config");
        await site.ExpectAsync(0, "mode=sync standbys=auto failover_after=3s", "config");
        await site.ExpectAsync(
            0, "mode=async standbys=2 failover_after=4.5s max_lag=64MB", "config", "set",
            "Mode=ASYNC", "standbys=2", "pgraft.failover_after=4500 ms", "max-lag=64 m",
            "work_mem=5MB");

        Assert.Equal("5MB", await site.SqlAsync("SHOW work_mem"));
    }

    [Fact]
    public async Task Check_names_a_line_that_a_reload_has_refused_and_a_wrong_password()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);
        File.AppendAllText(
            $"{first.Data}/pgraft.conf",
            "pgraft.replication_conninfo = 'postgresql://db1'\nmax_files_per_process = 900\n");
        File.AppendAllText($"{first.Data}/pg_hba.conf", "host all all samenet trsut\n");
        await first.PgCtlAsync("reload");

        string findings = (await first.AwaitAsync(6, "takes writes", "check")).Output;

        Assert.Matches(@"pgraft.replication_conninfo: line \d+ of .*pgraft.conf", findings);
        Assert.Matches(@"line \d+ of .*pg_hba.conf: .*trsut", findings);
        Assert.DoesNotContain("max_files_per_process: line", findings);

        File.AppendAllText(
            $"{second.Data}/pgraft.conf",
            "pgraft.replication_conninfo = 'user=pgraft_replicator password=wrong'\n");
        await second.PgCtlAsync("reload");
        await second.AwaitAsync(6, "contain the role's password", "check");
    }
}

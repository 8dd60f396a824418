// What SQL shows of the program's work: the backups' plan, and a background job that does not run.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests.Columns;

public sealed class JobColumnTests : ServerTest
{
    [Fact]
    [Trait("Category", "slow")]
    [ValuesOf(
        "pgraft.backup_plan", "repository", "every", "keep", "last_backup_at", "restorable_from",
        "failed_at", "failure", "verified_at", "verify_failure",
        "schedule", "time_zone", "is_tuned", "last_backup", "checked_at", "check_failure",
        "missing", "gap_found_at", "damaged_backup", "warnings", "rival", "second_repository",
        "second_last_backup_at", "second_restorable_from", "second_failed_at", "second_failure",
        "second_missing", "second_problem", "verify_every", "verify_since", "verify_obstacle",
        "proven_at", "proof_seconds")]
    public async Task The_plan_is_its_record_and_a_silent_job_is_a_finding()
    {
        var cluster = await ManagedCluster.StartAsync(1);
        Keep(cluster.Servers);
        var server = cluster.Servers[1];
        Assert.Empty(await server.RowsAsync("TABLE pgraft.backup_plan"));
        string record = await File.ReadAllTextAsync(
            $"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/backup/plan.json",
            TestContext.Current.CancellationToken);

        await server.ExecuteAsync($"SELECT pgraft.set_record('backup/plan', 0, '{record}')");

        Assert.True(await server.ScalarAsync<bool>("""
            SELECT (repository, every, keep, last_backup_at, restorable_from, failed_at, failure,
                    verified_at, verify_failure)
                = ('/mnt/shop', '1 day', '14 days', '2026-03-02 02:00Z', '2026-03-01 02:00Z',
                    '2026-03-03 02:00Z', 'full', '2026-03-04 02:00Z', 'damaged')
            FROM pgraft.backup_plan
            """));
        string readings = await File.ReadAllTextAsync(
            $"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/backup/readings.json",
            TestContext.Current.CancellationToken);
        await server.ExecuteAsync($"SELECT pgraft.set_record('backup/plan', NULL, '{readings}')");
        Assert.True(await server.ScalarAsync<bool>($"""
            SET timezone = 'UTC';
            SELECT bool_and(to_json(p) ->> key IS NOT DISTINCT FROM value)
            FROM pgraft.backup_plan p, json_each_text('{readings}')
            """));
        await Poll.UntilAsync("the job is missed", async () =>
        {
            await server.ExecuteAsync("SELECT pgraft.inspect_host()");
            await File.AppendAllTextAsync(
                $"{server.MemberDirectory}/raft/jobs", "lost\t1\t1\t1\t0\t\n");
            return await server.ScalarAsync<bool>("""
                SELECT count(*) = 1 FROM pgraft.settings_check
                WHERE severity = 'warning' AND finding ~ 'job "lost" does not run'
                """);
        });
    }
}

// An idle session that outlasts a handover can do no more than one that was ended.
using Npgsql;
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

public sealed class KeptSessionTests : ServerTest
{
    private static readonly string[] Holding =
    [
        "SELECT pg_advisory_lock(1)", "CREATE TEMP TABLE own ()",
        "BEGIN; INSERT INTO probe VALUES (1)", "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1",
    ];

    [Fact]
    [Trait("Category", "slow")]
    [Trait("Category", "versions")]
    public async Task A_kept_session_holds_nothing_and_runs_no_statement()
    {
        var cluster = await ManagedCluster.StartAsync(
            configure: server => server.Settings["max_connections"] = "100");
        Keep(cluster.Servers);
        var (old, next) = (cluster.Servers[1], cluster.Servers[2]);
        List<NpgsqlConnection> sessions = [];
        try
        {
            // Such sessions pass the permit's check, so only their dismissal stops them.
            foreach (string sql in Holding.Concat(
                Enumerable.Repeat("SET default_transaction_read_only = on", 60)))
            {
                sessions.Add(await old.OpenAsync());
                await sessions[^1].ExecuteAsync(sql);
            }

            int[] pids = [.. sessions.Select(session => session.ProcessID)];

            // The promotion waits for this process, so the sessions are kept as long as can be.
            await using var frozen = await Freezer.ProcessesAsync(await next.ScalarAsync<int>(
                "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'"));
            var switchover = cluster.Servers[3].ExecuteAsync("SELECT pgraft_switchover(2)");
            await Poll.UntilAsync(
                "the sessions that hold something have ended",
                () => pids.Take(Holding.Length).All(ServerProcesses.HasEnded));

            // All are asked at once, because the leader soon gives up a frozen successor.
            var errors = await Task.WhenAll(sessions.Skip(Holding.Length).Select(session =>
                Assert.ThrowsAnyAsync<NpgsqlException>(() => session.ExecuteAsync("SELECT 1"))));

            Assert.Contains(
                "because the primary changes", string.Join('\n', errors.Select(e => e.Message)));
            await frozen.ThawAsync();
            await switchover;
            await cluster.FollowedAsync(next);
        }
        finally
        {
            sessions.ForEach(session => session.Dispose());
        }
    }
}

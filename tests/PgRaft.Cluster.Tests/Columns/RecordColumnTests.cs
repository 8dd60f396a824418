// The cluster's records through SQL, on a standby and without a majority.
using System.Runtime.Versioning;

using Npgsql;

using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests.Columns;

[Trait("Category", "slow")]
[SupportedOSPlatform("linux")]
public sealed class RecordColumnTests : ServerTest
{
    private const string Read = "SELECT name, value, revision, "
        + "changed_at BETWEEN pg_postmaster_start_time() AND now() FROM pgraft.get_records";

    [Fact]
    [ValuesOf("pgraft.get_records", "name", "value", "revision", "changed_at")]
    [ValuesOf("pgraft.get_generation")]
    [ValuesOf("pgraft.get_builds", "node_id", "build")]
    public async Task A_standby_sets_a_record_that_all_read_and_no_log_entry_shows()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var (first, second, third) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);

        string revision = Assert.Single(
            await third.RowsAsync("SELECT pgraft.set_record('t/a', 0, 'secret', 'a test began')"));

        string[] expected = [$"t/a|secret|{revision}|True"];
        Assert.Equal(expected, await third.RowsAsync($"{Read}('t/')"));
        Assert.Equal([""], await second.RowsAsync("SELECT pgraft.set_record('t/a', 0, 'late')"));
        Assert.Equal(expected, await first.RowsAsync($"{Read}('t/', true)"));
        Assert.Matches(@"^operation\|\w+ on node 3$", Assert.Single(await first.RowsAsync(
            "SELECT kind, ordered_by FROM pgraft.failover_history WHERE cause = 'a test began'")));
        string entry = (await first.RowsAsync($"SELECT pgraft_log_get_entry({revision})"))[0];
        Assert.Contains("t/a", entry, StringComparison.Ordinal);
        Assert.DoesNotContain("secret", entry, StringComparison.Ordinal);
        foreach (var (arguments, state) in new[]
        {
            ("NULL, 0, ''", "22023"), ("'', 0, ''", "22023"), ("'u', -1, ''", "22023"),
            ("repeat('u', 101), 0, ''", "54000"), ("'u', 0, repeat('x', 70000)", "54000"),
            ("'u' || generate_series(1, 5), 0, repeat('x', 30000)", "54000"),
        })
        {
            Assert.Equal(state, (await Assert.ThrowsAsync<PostgresException>(
                () => third.RowsAsync($"SELECT pgraft.set_record({arguments})"))).SqlState);
        }

        var generation = await first.RowsAsync("SELECT pgraft.get_generation()");
        Assert.Matches("^0-[0-9a-f]{16}$", generation[0]);
        string build = third.Log().Split("is starting, pgraft ")[1].Split('\n')[0];
        await AwaitBuildsAsync(third, $"1|{build}", $"2|{build}", $"3|{build}");
        await second.KillAsync();
        await first.KillAsync();
        Assert.Equal(generation, await third.RowsAsync("SELECT pgraft.get_generation()"));
        Assert.Equal(expected, await third.RowsAsync($"{Read}('t/')"));
        await AwaitBuildsAsync(third, $"3|{build}");
    }

    private static async Task AwaitBuildsAsync(TestServer server, params string[] expected) =>
        await Poll.UntilAsync(
            "the builds are those of the running members",
            () => server.RowsAsync("SELECT * FROM pgraft.get_builds() ORDER BY node_id"),
            rows => rows.SequenceEqual(expected));
}

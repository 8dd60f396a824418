// Standbys load the primary's hot pages. pg_buffercache shows what they really have.
using System.Diagnostics;
using PgRaft.Cluster.Tests.Columns;
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests.Failover;

public sealed class WarmStandbyTests : ServerTest
{
    // Each table has so many pages. The buffers have room for three tables and the catalogs.
    // From PostgreSQL 16 on, a bulk load extends a table by 64 pages at a time.
    private const int Pages = 31 * 64;

    private static readonly TimeSpan SomeRounds = TimeSpan.FromMinutes(8);

    [Fact]
    [Trait("Category", "slow")]
    [Trait("Category", "versions")]
    [ValuesOf("pgraft.get_warmth", "state", "hot_pages", "warm_pages", "note")]
    public async Task Loading_keeps_its_rate_and_lets_replay_drop_rewrite_and_lock_tables()
    {
        var (primary, standby) = await StartAsync("1MB", "128MB");
        await UseAsync(primary, "a", "b", "c", "d");
        Assert.Equal(["off|||"], await primary.RowsAsync("SELECT * FROM pgraft.get_warmth()"));
        Assert.Equal("", await primary.ScalarAsync<string>("""
            SET application_name = 'pgraft warmer'; SET ROLE pg_monitor; SHOW pgraft.hot_pages
            """));

        var clock = Stopwatch.StartNew();
        await standby.ExecuteAsync("SELECT pgraft.hurry_warming('0 s')");
        long loaded = await Poll.UntilAsync(
            "a is being loaded", () => CachedAsync(standby, "a"), pages => pages > 256);
        Assert.True(loaded <= 128 * (clock.Elapsed.TotalSeconds + 1), $"{loaded} pages");
        await using var locker = await primary.OpenAsync();
        await locker.ExecuteAsync("BEGIN; LOCK c");
        await primary.ExecuteAsync("DROP TABLE a");
        await primary.ExecuteAsync("VACUUM FULL b");
        await primary.ExecuteAsync(
            "SET synchronous_commit = remote_apply; INSERT INTO probe VALUES (1)");
        await Poll.UntilAsync("the same list is used", async () =>
            await CachedAsync(standby, "d") > 0);

        await HurryAsync(standby);
        Assert.Equal(Pages, await CachedAsync(standby, "d"));
        Assert.True(await standby.ScalarAsync<bool>($"""
            SELECT hot_pages - warm_pages BETWEEN {Pages} AND {Pages + 100} AND note ~ 'is locked'
            FROM pgraft.get_warmth()
            """));
        await locker.ExecuteAsync(
            "SET synchronous_commit = remote_apply; INSERT INTO probe VALUES (2); COMMIT");
        await HurryAsync(standby);
        Assert.Equal(Pages, await CachedAsync(standby, "c"));
        Assert.True(await standby.ScalarAsync<bool>(
            $"SELECT warm_pages > {2 * Pages} AND note IS NULL FROM pgraft.get_warmth()"));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task Unused_pages_give_way_and_those_of_readers_stay()
    {
        var (primary, standby) = await StartAsync("16MB", "56MB");
        await standby.ExecuteAsync("SELECT pg_prewarm('a'), pg_prewarm('b'), pg_prewarm('c')");
        await UseAsync(primary, "d");

        await HurryAsync(standby);
        Assert.Contains(
            "full", await standby.ScalarAsync<string>("SELECT note FROM pgraft.get_warmth()"),
            StringComparison.Ordinal);
        long fewest = Pages;
        await Poll.UntilAsync(
            "d has replaced pages of b and c",
            async () =>
            {
                fewest = Math.Min(fewest, await CachedAsync(standby, "a"));
                await UseAsync(standby, "a");
                return await CachedAsync(standby, "d");
            },
            pages => pages > Pages * 0.95, SomeRounds);

        Assert.Equal((Pages, Pages), (fewest, await CachedAsync(standby, "a")));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task An_idle_cluster_fetches_no_list_and_notices_new_reads()
    {
        const string NextId = "SELECT pg_snapshot_xmax(pg_current_snapshot())::text";
        var (primary, standby) = await StartAsync("16MB", "128MB");
        primary.Settings["log_connections"] = primary.Settings["log_replication_commands"] = "on";
        await primary.ReloadAsync();
        string id = await primary.ScalarAsync<string>(NextId);

        await Poll.UntilAsync(
            "three checks follow the last list",
            () => primary.Log().Split("pgraft warmer") is [_, .., var since]
                && since.Split("SHOW pgraft.hot_pages_digest").Length > 4,
            SomeRounds);
        await UseAsync(primary, "a");

        await Poll.UntilAsync(
            "a is loaded", () => CachedAsync(standby, "a"), pages => pages == Pages, SomeRounds);
        Assert.Equal(id, await primary.ScalarAsync<string>(NextId));
    }

    private static Task UseAsync(TestServer server, params string[] tables) => server.ExecuteAsync(
        string.Concat(tables.Select(t => $"SELECT pg_prewarm('{t}') FROM generate_series(1, 2);")));

    private static Task<long> CachedAsync(TestServer server, string table) =>
        server.ScalarAsync<long>($"""
            SELECT count(*) FROM pg_buffercache JOIN pg_class USING (relfilenode)
            WHERE relname = '{table}' AND relforknumber = 0
            """);

    private static async Task HurryAsync(TestServer standby)
    {
        Assert.True(await standby.ScalarAsync<bool>("SELECT pgraft.hurry_warming('1 min')"));
        await Poll.UntilAsync(
            "the round has ended",
            () => standby.ScalarAsync<bool>("SELECT state = 'idle' FROM pgraft.get_warmth()"));
    }

    // The restart leaves the tables in no server's memory.
    private async Task<(TestServer Primary, TestServer Standby)> StartAsync(
        string rate, string buffers)
    {
        var cluster = await ManagedCluster.StartAsync(
            2,
            server =>
            {
                server.Settings["pgraft.warm_rate"] = rate;
                server.Settings["shared_buffers"] = buffers;
                server.Settings["autovacuum"] = "off";
                server.Settings["max_standby_streaming_delay"] = "-1";
            },
            async primary =>
            {
                await primary.ExecuteAsync(
                    "CREATE EXTENSION pg_buffercache; CREATE EXTENSION pg_prewarm;"
                    + string.Concat("abcd".Select(name => $"""
                        CREATE TABLE {name} WITH (fillfactor = 10)
                            AS SELECT repeat('x', 500) FROM generate_series(1, {Pages});
                        """)));
                await primary.RestartAsync();
            });
        Keep(cluster.Servers);
        return (cluster.Servers[1], cluster.Servers[2]);
    }
}

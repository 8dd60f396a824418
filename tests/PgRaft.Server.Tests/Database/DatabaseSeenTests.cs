// What monitoring and load balancers see of a managed database.
using System.Text.Json;

using PgRaft.Server.Protocol;
using PgRaft.Server.Tests.Fakes;
using PgRaft.Server.Tests.Http;
using PgRaft.Server.Tests.Metrics;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class DatabaseSeenTests
{
    [Fact]
    [ValuesOf(
        "pgraft_database_is_primary", "pgraft_database_role", "pgraft_database_epoch",
        "pgraft_database_timeline", "pgraft_database_lag_bytes",
        "pgraft_database_is_synchronous")]
    public async Task Scrapes_tell_the_primary_from_its_standbys()
    {
        var servers = new FakeServers();
        await using var cluster = await FailoverTests.StartAsync(servers);
        var primary = await Scrape.OfAsync(cluster, 1);
        servers[2].ReplayedBehind = 300;
        var standby = await Eventually.GetAsync(
            () => Scrape.OfAsync(cluster, 2),
            seen => seen.Samples.GetValueOrDefault("pgraft_database_lag_bytes") == 300,
            "the lag is seen");

        Assert.Equal(1, primary["pgraft_database_is_primary"]);
        Assert.Equal(1, primary["pgraft_database_role{role=\"primary\"}"]);
        Assert.Equal(0, primary["pgraft_database_role{role=\"standby\"}"]);
        Assert.Equal(1, primary["pgraft_database_epoch"]);
        Assert.Equal(1, primary["pgraft_database_timeline"]);
        Assert.DoesNotContain("pgraft_database_lag_bytes", primary.Samples.Keys);
        Assert.Equal(0, standby["pgraft_database_is_primary"]);
        Assert.Equal(1, standby["pgraft_database_role{role=\"standby\"}"]);
        Assert.Equal(1, standby["pgraft_database_is_synchronous"]);
    }

    // As Patroni answers them.
    [Fact]
    public async Task Balancers_find_the_server_that_they_ask_for()
    {
        (string Path, int OnPrimary, int OnStandby)[] answers =
        [
            ("/primary", 200, 503),
            ("/master", 200, 503),
            ("/read-write", 200, 503),
            ("/leader", 200, 503),
            ("/replica", 503, 200),
            ("/replica?lag=1MB", 503, 200),
            ("/replica?lag=100", 503, 503),
            ("/replica?lag=much", 503, 503),
            ("/synchronous", 503, 200),
            ("/asynchronous", 503, 503),
            ("/read-only", 200, 200),
            ("/health", 200, 200),
            ("/readiness", 200, 200),
            ("/liveness", 200, 200),
        ];
        var servers = new FakeServers();
        await using var cluster = await FailoverTests.StartAsync(servers);
        servers[2].ReplayedBehind = 300;
        await Eventually.GetAsync(
            () => HttpHost.GetAsync(cluster.HttpPort(2), "/status.json"),
            answer => LagIn(answer.Body) == 300, "the lag is seen");

        foreach (var expected in answers)
        {
            var onPrimary = await HttpHost.GetAsync(cluster.HttpPort(1), expected.Path);
            var onStandby = await HttpHost.GetAsync(cluster.HttpPort(2), expected.Path);
            Assert.Equal(expected, (expected.Path, onPrimary.Status, onStandby.Status));
        }
    }

    [Fact]
    public async Task A_standby_that_gets_no_WAL_is_named_with_what_to_look_at()
    {
        var servers = new FakeServers();
        await using var cluster = await FailoverTests.StartAsync(servers);

        servers[3].IsDeaf = true;

        await Eventually.GetAsync(
            () => cluster.CallAsync(1, RequestCode.Database),
            answer => answer.Rows.Length == 3 && answer.Rows[2][7] is string note
                && note.Contains("pg_hba.conf", StringComparison.Ordinal),
            "it is said");
    }

    private static long? LagIn(string statusJson)
    {
        using var status = JsonDocument.Parse(statusJson);
        var row = status.RootElement.GetProperty("database").GetProperty("members")
            .EnumerateArray().FirstOrDefault(m => m.GetProperty("node_id").GetInt32() == 2);
        return row.ValueKind == JsonValueKind.Object
            && row.GetProperty("lag_bytes") is { ValueKind: JsonValueKind.Number } lag
            ? lag.GetInt64()
            : null;
    }
}

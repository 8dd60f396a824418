// A replica without pgraft and pg_receivewal, each with a named slot, as docs/slots.md says.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
[Trait("Category", "versions")]
public sealed class PhysicalSlotTests : ServerTest
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);

    // Both are down meanwhile, so only their slots keep the WAL on the next primary.
    [Fact]
    public async Task An_outside_replica_and_pg_receivewal_continue_after_a_failover()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var old = cluster.Servers[1];
        string all = Standby.ConnectionToPrimaryOf(cluster.Servers.Servers);
        string received = await TestRun.NewDirectoryAsync("received");
        await using var outside = new TestCluster();
        var replica = await Standby.OfAsync(outside, old, 9, _ => ["-C", "-S", "outside"]);
        replica.Settings["shared_preload_libraries"] = "''";
        replica.Settings["primary_conninfo"] = $"'{all}'";
        replica.Settings["primary_slot_name"] = "outside";
        await old.ExecuteAsync("SELECT pg_create_physical_replication_slot('backup', true)");
        await ReceiveAsync(old, all, received);
        List<string> segments =
            [await FillSegmentAsync(cluster, old), await FillSegmentAsync(cluster, old)];

        await old.KillAsync();
        var next = await cluster.PrimaryAsync(Patience);
        segments.Add(await FillSegmentAsync(cluster, next));
        await replica.StartAsync();
        await ReceiveAsync(next, all, received);

        Assert.Empty(segments.Except(Directory.GetFiles(received).Select(Path.GetFileName)));
        await Poll.UntilAsync(
            "the replica has all rows",
            () => replica.ScalarAsync<bool>("SELECT count(*) = 3 FROM probe WHERE i = 42"),
            Patience);
    }

    // Returns its name. The checkpoints remove what no slot needs.
    private static async Task<string> FillSegmentAsync(ManagedCluster cluster, TestServer primary)
    {
        await primary.ExecuteAsync("INSERT INTO probe VALUES (42)");
        string name = await primary.ScalarAsync<string>("SELECT pg_walfile_name(pg_switch_wal())");
        await primary.ExecuteAsync("CHECKPOINT");
        await cluster.FollowedAsync(primary, Patience);
        await Task.WhenAll(cluster.Servers.Running().Select(s => s.ExecuteAsync("CHECKPOINT")));
        return name;
    }

    // It ends only after the position that it is given.
    private static async Task ReceiveAsync(TestServer primary, string connection, string directory)
    {
        string end = await primary.ScalarAsync<string>(
            "INSERT INTO probe VALUES (1) RETURNING pg_current_wal_insert_lsn()::text");
        await Command.RunPostgresAsync(
            "pg_receivewal", "-d", connection, "-S", "backup", "-D", directory, "-n", "-E", end);
    }
}

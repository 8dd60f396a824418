// Cuts and delays between the servers of a database. A cut hits Raft and replication, a delay one
// of the two. Clients reach every server all the time.
//
// Threading: one task. Failure: a rule that the packet filter does not show throws.
using System.Net;
using PgRaft.Chaos.Faults;
using PgRaft.Chaos.Network;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed partial class DatabaseFaults
{
    private IEnumerable<int> Slots => Enumerable.Range(0, options.Nodes);

    private static int SlotOf(TestServer server) => server.NodeId - 1;

    private int[] ShuffledWithout(TestServer server)
    {
        int[] others = [.. Slots.Where(slot => slot != SlotOf(server))];
        _random.Shuffle(others);
        return others;
    }

    private Task CutOffAsync(TestServer server, int companions)
    {
        int[] others = ShuffledWithout(server);
        return CutAsync(
            NetworkFault.Between([SlotOf(server), .. others[..companions]], others[companions..]));
    }

    // The largest minority: of five, a primary keeps a standby that confirms its commits.
    private Task PartitionAsync(TestServer server) =>
        CutOffAsync(server, companions: ((options.Nodes - 1) / 2) - 1);

    private Task CutOneWayAsync(TestServer server)
    {
        int one = SlotOf(server);
        bool isDeaf = _random.Next(2) == 0;
        return CutAsync(ShuffledWithout(server).Take(_random.Next(1, options.Nodes))
            .Select(other => isDeaf ? new Link(other, one) : new Link(one, other)));
    }

    // The server is in one of two halves, and another one reaches both.
    private Task BridgeAsync(TestServer server)
    {
        int[] apart = [SlotOf(server), .. ShuffledWithout(server).Skip(1)];
        int half = apart.Length / 2;
        return CutAsync(NetworkFault.Between(apart[..half], apart[half..]));
    }

    private Task SlowNodeAsync(TestServer server) =>
        DisturbAsync(s => s.RaftPort, links => DelayAsync(links, server));

    // Only a standby sees its old connection reset, and the WAL sender would keep the slot.
    private Task SlowReplicationAsync(TestServer server) => DisturbAsync(s => s.Port, async links =>
    {
        await DelayAsync(links, server);
        await Task.WhenAll(cluster.Servers.Servers.Select(s => TryAsync(
            s,
            "SELECT pg_terminate_backend(pid) FROM pg_stat_replication"
                + (s == server ? "" : $" WHERE client_addr = '{server.Place.Address}'"))));
    });

    private Task DelayAsync(Links links, TestServer server)
    {
        var shortest = TimeSpan.FromMilliseconds(20 << _random.Next(6));
        return links.DelayAsync(
            [.. NetworkFault.Between([SlotOf(server)], ShuffledWithout(server))],
            new DelayRange(shortest, shortest * 2));
    }

    private Task SlowNetworkAsync() => DisturbAsync(s => s.RaftPort, links => links.DelayAsync(
        [.. from a in Slots from b in Slots where a != b select new Link(a, b)],
        new DelayRange(TimeSpan.Zero, TimeSpan.FromMilliseconds(_random.Next(5, 60)))));

    private Task CutAsync(IEnumerable<Link> cut) =>
        DisturbAsync(s => s.RaftPort, links => links.CutAsync([.. cut]));

    private async Task DisturbAsync(Func<TestServer, int> portOf, Func<Links, Task> disturb)
    {
        IPEndPoint[] witness =
            Witness is null ? [] : [new(IPAddress.Parse(Witness.Place.Address), Witness.Port)];
        var links = new Links(hosts.Network!, [.. cluster.Servers.Servers.Select(
            s => new IPEndPoint(IPAddress.Parse(s.Place.Address), portOf(s))), .. witness]);
        await disturb(links);
        if (await links.MissingRulesAsync() is { Count: > 0 } missing)
        {
            throw new InvalidOperationException(
                $"the packet filter lacks {string.Join(", ", missing)}");
        }

        await PauseAsync();
        await links.HealAsync();
    }
}

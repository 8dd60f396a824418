// What happens to read replicas, mostly while the primary changes. No cut of the network reaches
// them, so they also go on following a primary that is being replaced.
//
// Threading: one task. Failure: a server that cannot be started again throws.
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed partial class DatabaseFaults
{
    public IReadOnlyList<TestServer> Replicas { get; init; } = [];

    private TestServer AnyReplica() => Replicas[_random.Next(Replicas.Count)];

    private async Task KillWithReplicaAsync(TestServer server)
    {
        var replica = AnyReplica();
        await replica.KillAsync();
        await KillAsync(server);
        await StartAsync(replica);
    }

    private Task KillBesideFrozenReplicaAsync(TestServer server)
    {
        var replica = AnyReplica();
        return FreezeAsync([replica.Postmaster, .. ChildrenOf(replica)], () => KillAsync(server));
    }

    private async Task LoseWalThatReplicasHaveAsync()
    {
        var primary = await WriteWalThatMembersLackAsync();
        await primary.KillAsync();
        await OutlastFailoverAsync();
        await StartAsync(primary);
    }

    // Returns the primary. Its WAL senders for members stand still until it is killed.
    private async Task<TestServer> WriteWalThatMembersLackAsync()
    {
        var (primary, senders) = await Poll.UntilAsync(
            "the members' WAL senders", FindSendersAsync, _ => true, StartLimit);
        await Command.TryRunAsync("kill", ["-STOP", .. senders]);
        await TryAsync(primary, "SET synchronous_commit = local; INSERT INTO probe VALUES (1)");
        await Task.Delay(ShortestMs);
        return primary;
    }

    private async Task<(TestServer Primary, string[] Pids)> FindSendersAsync()
    {
        var primary = await cluster.SettledAsync(StartLimit);
        return (primary, await primary.ScalarAsync<string[]>(
            """
            SELECT ARRAY(SELECT pid::text FROM pg_stat_replication
                WHERE substring(application_name, '^pgraft_([0-9]+)_')::int <= $1)
            """,
            options.Nodes));
    }
}

// The way back for a member that has lost its files, or must not use them: remove the node on the
// leader, restart its server with an empty data_dir, and add it on the leader.
//
// Threading: one task. Failure: a change is asked for again while there is no leader or its outcome
// is unknown, until the deadline; then it throws.

using Npgsql;

namespace PgRaft.Harness;

/// <param name="server">Whose member is replaced.</param>
/// <param name="candidates">Who may lead, and answers; asked anew at each try.</param>
/// <param name="deadline">Of each step.</param>
internal sealed class MemberReplacement(
    TestServer server, Func<IEnumerable<TestServer>> candidates, TimeSpan? deadline = null)
{
    /// <summary>Runs a statement on whichever of the servers leads; false when none does, or the
    /// outcome is unknown.</summary>
    public static async Task<bool> TryOnLeaderAsync(
        IEnumerable<TestServer> servers, Func<NpgsqlConnection, Task<bool>> statement)
    {
        foreach (var candidate in servers)
        {
            try
            {
                await using var connection = await candidate.OpenAsync();
                if (await connection.ScalarAsync<bool>("SELECT pgraft_is_leader()"))
                {
                    // What a member that has just become the leader shows may be old.
                    await connection.ExecuteAsync("SELECT pgraft_log_sync_with_leader()");
                    return await statement(connection);
                }
            }
            catch (Exception e) when (e is NpgsqlException or IOException or TimeoutException)
            {
                // No longer the leader, gone, or an outcome that the next try looks up.
            }
        }

        return false;
    }

    /// <summary>Takes the node out of the configuration, by default with pgraft_remove_node.
    /// </summary>
    public Task RemoveAsync(string? statement = null) => ChangeAsync(
        isMember: false, statement ?? $"SELECT pgraft_remove_node({server.NodeId})");

    /// <summary>Stops the server, has its data_dir emptied, and gives it a node id.</summary>
    public async Task EmptyAsync(Func<Task> empty, int nodeId)
    {
        if (server.Postmaster != 0)
        {
            await server.StopAsync();
        }

        await empty();
        server.BecomeNode(nodeId);
    }

    /// <summary>Adds the node, by default with pgraft_add_node; returns when it runs.</summary>
    public async Task AddAsync(string? statement = null)
    {
        string place = $"'{server.Place.Address}', {server.RaftPort}";
        await ChangeAsync(
            isMember: true, statement ?? $"SELECT pgraft_add_node({server.NodeId}, {place})");
        await server.WaitForStateAsync("RUNNING", deadline);
    }

    private Task ChangeAsync(bool isMember, string statement)
    {
        int nodeId = server.NodeId;
        return Poll.UntilAsync(
            statement,
            () => TryOnLeaderAsync(
                candidates(),
                async leader => isMember == await leader.ScalarAsync<bool>(
                        "SELECT $1 IN (SELECT node_id FROM pgraft_get_nodes())", nodeId)
                    || await leader.ScalarAsync<bool>(statement)),
            deadline);
    }
}

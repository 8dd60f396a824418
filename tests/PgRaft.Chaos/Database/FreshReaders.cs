// A client that stays with each server and reads how far the writers are. Where the server calls
// itself read-write, it must show all that was acknowledged, by any server, before the read was
// sent. Most reads are later statements of an open transaction.
//
// Threading: one task a server; one other task may judge. Failure: errors are no reads.
using System.Diagnostics;
using Npgsql;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class FreshReaders : IAsyncDisposable
{
    private const int RestMs = 50;
    private const int ReadsInTransaction = 20;

    private readonly bool _readsAnyway;
    private readonly Sessions _sessions;

    /// <param name="servers">Each must have the accounts.</param>
    /// <param name="readsAnyway">The control: sessions ask to read without a permit, and count as
    /// if they had not.</param>
    public FreshReaders(IEnumerable<TestServer> servers, bool readsAnyway)
    {
        _readsAnyway = readsAnyway;
        _sessions = new Sessions(
            servers, readsAnyway ? "-c default_transaction_read_only=on" : "",
            (session, nodeId, _) => ReadSomeAsync(session, nodeId));
    }

    public SeenNumbers Reads { get; } = new("called itself read-write");

    public ValueTask DisposeAsync() => _sessions.DisposeAsync();

    // On a standby the locks of an open transaction would hold up replay.
    private async Task ReadSomeAsync(NpgsqlConnection session, int nodeId)
    {
        if (await ReadAsync(session, nodeId))
        {
            await session.ExecuteAsync("BEGIN");
            for (int i = 0; i < ReadsInTransaction; i++)
            {
                await ReadAsync(session, nodeId);
            }

            await session.ExecuteAsync("COMMIT");
        }
    }

    // Whether the server calls itself read-write.
    private async Task<bool> ReadAsync(NpgsqlConnection session, int nodeId)
    {
        await Task.Delay(RestMs);
        long sent = Stopwatch.GetTimestamp();
        long[] seen = await session.ScalarAsync<long[]>(
            """
            SELECT CASE WHEN current_setting('transaction_read_only') = 'off'
                OR ($1 AND NOT pg_is_in_recovery())
            THEN ('0' || split_part(current_setting('pgraft.role'), ':', 1))::bigint
                || ARRAY(SELECT last_number::bigint FROM accounts WHERE id > 0 ORDER BY id)
            ELSE '{}' END
            """,
            _readsAnyway);
        if (seen.Length > 0)
        {
            Reads.Add(nodeId, sent, seen);
        }

        return seen.Length > 0;
    }
}

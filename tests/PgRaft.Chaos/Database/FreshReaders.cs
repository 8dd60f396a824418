// A client that stays with each server and reads how far the writers are. Where the server calls
// itself read-write, it must show all that was acknowledged, by any server, before the read was
// sent. Most reads are later statements of an open transaction.
//
// Threading: one task a server; one other task may judge. Failure: errors are no reads.
using System.Collections.Concurrent;
using System.Diagnostics;
using Npgsql;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class FreshReaders : IAsyncDisposable
{
    private const int RestMs = 50;
    private const int CallSeconds = 10;
    private const int ReadsInTransaction = 20;

    private readonly ConcurrentQueue<Read> _reads = new();
    private readonly bool _readsAnyway;
    private readonly Task _running;
    private volatile bool _isStopping;

    /// <param name="servers">Each must have the accounts.</param>
    /// <param name="readsAnyway">The control: sessions ask to read without a permit, and count as
    /// if they had not.</param>
    public FreshReaders(IEnumerable<TestServer> servers, bool readsAnyway)
    {
        _readsAnyway = readsAnyway;
        _running = Task.WhenAll(servers.Select(s => Task.Run(() => KeepReadingAsync(s))));
    }

    public int Judged { get; private set; }

    /// <summary>The stale ones among the reads since the last call.</summary>
    /// <param name="inserts">All that were acknowledged, those of each client in order.</param>
    /// <param name="mayLose">A later epoch may lack what an earlier one has acknowledged.</param>
    public IReadOnlyList<string> Judge(IEnumerable<Insert> inserts, bool mayLose)
    {
        var reads = new List<Read>();
        while (_reads.TryDequeue(out var read))
        {
            reads.Add(read);
        }

        Judged += reads.Count;
        Insert[][] clients = [.. inserts.GroupBy(i => i.Client).Select(g => g.ToArray())];
        return
        [
            .. from read in reads
               let missed = clients.Select(own => LastBefore(own, read.SentAt)).FirstOrDefault(
                   i => i is not null && i.Number > read.Seen[i.Client]
                       && (!mayLose || i.Epoch >= read.Seen[0]))
               where missed is not null
               select FormattableString.Invariant(
                   $"a stale read: node {read.Server} in epoch {read.Seen[0]} called itself ")
                   + FormattableString.Invariant(
                       $"read-write and, {Stopwatch.GetElapsedTime(missed.At, read.SentAt)} ")
                   + $"later, lacked {missed}",
        ];
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _running;
    }

    private static Insert? LastBefore(Insert[] inserts, long moment)
    {
        var (low, high) = (0, inserts.Length);
        while (low < high)
        {
            int middle = (low + high) / 2;
            (low, high) = inserts[middle].At < moment ? (middle + 1, high) : (low, middle);
        }

        return low == 0 ? null : inserts[low - 1];
    }

    private async Task KeepReadingAsync(TestServer server)
    {
        var settings = server.ConnectionSettings;
        settings.Timeout = settings.CommandTimeout = CallSeconds;
        settings.Options = _readsAnyway ? "-c default_transaction_read_only=on" : "";
        while (!_isStopping)
        {
            try
            {
                await using var session = await TestServer.OpenAsync(settings.ConnectionString);
                while (!_isStopping)
                {
                    await ReadSomeAsync(session, server.NodeId);
                }
            }
            catch (Exception e) when (e is NpgsqlException or TimeoutException or IOException
                or InvalidOperationException)
            {
                await Task.Delay(RestMs);
            }
        }
    }

    // On a standby the locks of an open transaction would hold up replay.
    private async Task ReadSomeAsync(NpgsqlConnection session, int nodeId)
    {
        if (await ReadAsync(session, nodeId))
        {
            await session.ExecuteAsync("BEGIN");
            for (int i = 0; i < ReadsInTransaction && !_isStopping; i++)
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
            _reads.Enqueue(new Read(nodeId, sent, seen));
        }

        return seen.Length > 0;
    }

    // Seen is the epoch, and then the last number of each client.
    private sealed record Read(int Server, long SentAt, long[] Seen);
}

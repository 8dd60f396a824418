// Clients that insert rows one after another and move money between accounts with each, and go to
// the next server when a connection breaks. They remember which rows were acknowledged, and when.
// Each has two accounts of its own, so that their commits are in flight together. Each transaction
// also reads whether the one that was acknowledged last, to any client, is there.
//
// Threading: one task a client; the figures may be read at any time. Failure: what a client is told
// other than that its connection is lost, or that this is not the primary, is kept for the test.
using System.Collections.Concurrent;
using System.Diagnostics;
using Npgsql;

namespace PgRaft.Harness;

internal sealed class InsertLoad : IAsyncDisposable
{
    private const int CommandSeconds = 3;
    private const int RestMs = 20;
    private const int ReconnectMs = 10;
    private const int FullSpeedMs = 500;

    private readonly ManagedCluster _cluster;
    private readonly IReadOnlyList<TestPooler> _poolers;
    private readonly CancellationTokenSource _stopping = new();
    private readonly ConcurrentQueue<Insert> _acknowledged = new();
    private readonly ConcurrentQueue<string> _errors = new();
    private readonly ConcurrentDictionary<string, bool> _states = new();
    private readonly ConcurrentQueue<(Insert, Insert)> _staleReads = new();
    private volatile Insert? _latest;
    private long _fullSpeedUntilMs;
    private Task _running = Task.CompletedTask;

    private InsertLoad(ManagedCluster cluster, IReadOnlyList<TestPooler> poolers) =>
        (_cluster, _poolers) = (cluster, poolers);

    /// <summary>Whether clients go at full speed only during <see cref="GoesOnAsync"/> and just
    /// after it, when tests inject their faults. At full speed they take all processors.</summary>
    public static bool RestsBetweenFaults { get; set; }

    public int Acknowledged => _acknowledged.Count;

    /// <summary>Errors that a client could not have mended by connecting again.</summary>
    public IReadOnlyCollection<string> Errors => _errors;

    /// <summary>The SQLSTATEs of all errors but those of the search for the primary: 57P03 while
    /// connecting, and what a standby tells a new session, 25006 or a conflict with recovery.
    /// </summary>
    public IEnumerable<string> ErrorStates => _states.Keys;

    public IEnumerable<Insert> Inserts => _acknowledged;

    /// <summary>Transactions that did not see one that was acknowledged before they were sent.
    /// </summary>
    public IEnumerable<(Insert Reader, Insert Missed)> StaleReads => _staleReads;

    /// <summary>With poolers, the clients connect to those in place of the servers.</summary>
    public static async Task<InsertLoad> StartAsync(
        ManagedCluster cluster, int clients = 4, IReadOnlyList<TestPooler>? poolers = null)
    {
        var load = new InsertLoad(cluster, poolers ?? []);
        var primary = await cluster.PrimaryAsync();
        await primary.ExecuteAsync(
            "CREATE TABLE load (client int, number int); "
                + "CREATE TABLE accounts AS "
                + "SELECT id, 0 AS balance, 0 AS last_number "
                + $"FROM generate_series(-{clients}, {clients}) id");
        load._running = Task.WhenAll(
            Enumerable.Range(1, clients).Select(id => Task.Run(() => load.InsertAsync(id))));
        await load.GoesOnAsync();
        return load;
    }

    /// <summary>Waits until more inserts are acknowledged than now.</summary>
    public async Task GoesOnAsync(int more = 20)
    {
        int now = Acknowledged;
        await Poll.UntilAsync("inserts go on", () =>
        {
            Volatile.Write(ref _fullSpeedUntilMs, Environment.TickCount64 + FullSpeedMs);
            return Acknowledged >= now + more;
        });
    }

    public async Task StopAsync()
    {
        await _stopping.CancelAsync();
        await _running;
    }

    /// <summary>The longest time without an acknowledged insert after a moment.</summary>
    public TimeSpan LongestPauseSince(long moment)
    {
        long[] times =
        [
            moment, .. _acknowledged.Select(a => a.At).Where(at => at > moment).Order(),
        ];
        return times.Zip(times.Skip(1), (a, b) => Stopwatch.GetElapsedTime(a, b))
            .DefaultIfEmpty(TimeSpan.MaxValue).Max();
    }

    /// <summary>Servers that acknowledged an insert which was sent when another server had already
    /// acknowledged one of a later epoch.</summary>
    public IReadOnlyList<string> Overlaps()
    {
        var turns = _acknowledged.GroupBy(a => a.Turn)
            .Select(g => (g.Key.Epoch, g.Key.Server, Last: g.Max(a => a.SentAt),
                First: g.Min(a => a.At)))
            .ToArray();
        return
        [
            .. from old in turns
               from next in turns
               where next.Epoch > old.Epoch && next.Server != old.Server && old.Last > next.First
               select FormattableString.Invariant(
                   $"node {old.Server} in epoch {old.Epoch}, {next.Server} in {next.Epoch}"),
        ];
    }

    /// <summary>What all accounts have together: nothing, whenever one looks.</summary>
    public static Task<long> TotalOnAsync(TestServer server) =>
        server.ScalarAsync<long>("SELECT sum(balance) FROM accounts");

    /// <summary>Acknowledged rows that a server does not have. A standby gets time to replay them.
    /// </summary>
    public async Task<IReadOnlyList<Insert>> LostOnAsync(TestServer server)
    {
        Insert[] missing = [.. _acknowledged];
        bool isStandby = await server.ScalarAsync<bool>("SELECT pg_is_in_recovery()");
        var waited = Stopwatch.StartNew();
        do
        {
            var there = await RowsOnAsync(server);
            missing = [.. missing.Where(a => long.IsEvenInteger(
                there.GetValueOrDefault((a.Client, a.Number / 64)) >> (a.Number % 64)))];
        }
        while (isStandby && missing.Length > 0 && waited.Elapsed < Poll.DefaultDeadline);

        return missing;
    }

    /// <summary>Waits until a standby has replayed all rows that the primary has now.</summary>
    public static Task HasRowsOfAsync(TestServer standby, TestServer primary) =>
        HaveRowsOfAsync([standby], primary);

    public static async Task HaveRowsOfAsync(IEnumerable<TestServer> servers, TestServer primary)
    {
        var expected = await RowsOnAsync(primary);
        foreach (var standby in servers.Where(s => s != primary))
        {
            await Poll.UntilAsync(
                $"node {standby.NodeId} has all rows of node {primary.NodeId}",
                async () => await RowsOnAsync(standby) is var there
                    && expected.All(e => (e.Value & ~there.GetValueOrDefault(e.Key)) == 0));
        }
    }

    // A bit for each row: an hour makes millions of them.
    private static async Task<Dictionary<(int Client, int Word), long>> RowsOnAsync(
        TestServer server)
    {
        await using var connection = await server.OpenAsync();
        await connection.ExecuteAsync(
            "SET work_mem = '64MB'; SET enable_sort = off; SET jit = off; "
                + "SET max_parallel_workers_per_gather = 0");
        await using var command = new NpgsqlCommand(
            "SELECT client, number / 64, bit_or(1::bigint << number % 64) FROM load GROUP BY 1, 2",
            connection);
        await using var reader = await command.ExecuteReaderAsync();
        var rows = new Dictionary<(int, int), long>();
        while (await reader.ReadAsync())
        {
            rows[(reader.GetInt32(0), reader.GetInt32(1))] = reader.GetInt64(2);
        }

        return rows;
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _stopping.Dispose();
    }

    private async Task InsertAsync(int client)
    {
        int number = 0;
        for (int turn = client; !_stopping.IsCancellationRequested; turn++)
        {
            var servers = _cluster.Servers.Servers;
            int before = number;
            try
            {
                var settings = _poolers.Count > 0
                    ? _poolers[turn % _poolers.Count].SettingsFor()
                    : servers[turn % servers.Count].ConnectionSettings;
                settings.CommandTimeout = CommandSeconds;
                settings.Timeout = 2;
                await using var connection = await TestServer.OpenAsync(settings.ConnectionString);
                while (!_stopping.IsCancellationRequested)
                {
                    await CommitAsync(connection, client, ++number);
                    if (Environment.TickCount64 > Volatile.Read(ref _fullSpeedUntilMs))
                    {
                        await RestAsync();
                    }
                }
            }
            catch (PostgresException e)
            {
                Remember(e, statements: number - before);
            }
            catch (Exception e) when (e is NpgsqlException or TimeoutException or IOException
                or InvalidOperationException)
            {
                // The connection is lost: the next server, or this one again.
            }

            await Task.Delay(RestsBetweenFaults ? RestMs * 3 : ReconnectMs);
        }
    }

    // The pace of the load; nothing is waited for.
    private static Task RestAsync() => RestsBetweenFaults ? Task.Delay(RestMs) : Task.CompletedTask;

    // The accounts are locked in order: a session that the client has given up may still run.
    private async Task CommitAsync(NpgsqlConnection connection, int client, int number)
    {
        var latest = _latest;
        long sent = Stopwatch.GetTimestamp();
        long[] answer = await connection.ScalarAsync<long[]>(
            """
            WITH moved AS (UPDATE accounts
                SET balance = balance + id / $1, last_number = greatest(last_number, $2)
                WHERE id = ANY (ARRAY(
                    SELECT id FROM accounts WHERE abs(id) = $1 ORDER BY id FOR UPDATE)))
            INSERT INTO load VALUES ($1, $2) RETURNING ARRAY[
                split_part(current_setting('pgraft.role'), ':', 1)::bigint,
                (pg_current_wal_insert_lsn() - '0/0')::bigint,
                (SELECT last_number FROM accounts WHERE id = $3),
                current_setting('pgraft.node_id')::bigint]
            """,
            client, number, latest?.Client ?? client);
        var insert = new Insert(
            client, number, (int)answer[3], (int)answer[0], answer[1], sent,
            Stopwatch.GetTimestamp());
        _acknowledged.Enqueue(insert);
        _latest = insert;
        if (latest is not null && answer[2] < latest.Number)
        {
            _staleReads.Enqueue((insert, latest));
        }
    }

    private void Remember(PostgresException e, int statements)
    {
        if ((e.SqlState, statements) is not (("57P03", 0) or ("25006", 1) or ("40001", <= 1)))
        {
            _states[e.SqlState] = true;
        }

        // PgBouncer has one SQLSTATE for all its own errors, such as a server that has gone.
        if (!IsForAnotherServer(e) && !(_poolers.Count > 0 && e.SqlState == "08P01"))
        {
            _errors.Enqueue($"{e.SqlState} {e.MessageText}");
        }
    }

    // The server ends the session or the statement, cannot take it, reads only, has to go on
    // replaying, or has no room.
    private static bool IsForAnotherServer(PostgresException e) =>
        e.SqlState.StartsWith("57", StringComparison.Ordinal)
        || e.SqlState is "25006" or "40001" or "53100";
}

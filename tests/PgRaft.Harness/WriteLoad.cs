// Clients that put keys, and remember which puts were acknowledged, when, and how long each took.
// An error of any kind is not an acknowledgement: that put may or may not be there.
//
// Threading and failure: as Load; the figures may be read at any time.

using System.Collections.Concurrent;
using System.Diagnostics;
using Npgsql;

namespace PgRaft.Harness;

internal sealed class WriteLoad : Load
{
    private const int RestMs = 10;
    private const int FullSpeedMs = 500;

    private static int _loads;

    private readonly ConcurrentQueue<Put> _acknowledged = new();
    private readonly string _prefix = $"load{Interlocked.Increment(ref _loads)}/";
    private readonly int _keysPerWriter;
    private volatile bool _rests;
    private long _fullSpeedUntilMs;

    /// <summary>Starts the writers.</summary>
    /// <param name="servers">Whom they call.</param>
    /// <param name="writersPerServer">How many.</param>
    /// <param name="period">A writer's pace; by default as fast as it can.</param>
    /// <param name="keysPerWriter">Put over and over, so that the state stays small; by default
    /// every key is new.</param>
    public WriteLoad(
        IEnumerable<TestServer> servers, int writersPerServer, TimeSpan period = default,
        int keysPerWriter = int.MaxValue)
    {
        Period = period;
        _keysPerWriter = keysPerWriter;
        Start(servers, writersPerServer);
    }

    public int Acknowledged => _acknowledged.Count;

    /// <summary>Starts the writers and returns when some puts have been acknowledged. Beside other
    /// tests they go at full speed only during <see cref="GoesOnAsync"/> and just after it, when
    /// tests inject their faults.</summary>
    public static async Task<WriteLoad> StartAsync(
        IEnumerable<TestServer> servers, int writersPerServer = 3, int atLeast = 100)
    {
        var load = new WriteLoad(servers, writersPerServer);
        try
        {
            await load.GoesOnAsync(atLeast);
            load._rests = TestRun.SharesMachine;
            return load;
        }
        catch (TimeoutException)
        {
            await load.DisposeAsync();
            throw;
        }
    }

    /// <summary>Waits until so many more puts have been acknowledged.</summary>
    public async Task GoesOnAsync(int puts = 200, TimeSpan? deadline = null)
    {
        int target = Acknowledged + puts;
        try
        {
            await Poll.UntilAsync(
                $"{puts} more puts",
                () =>
                {
                    Volatile.Write(ref _fullSpeedUntilMs, Environment.TickCount64 + FullSpeedMs);
                    return Acknowledged >= target;
                },
                deadline);
        }
        catch (TimeoutException e)
        {
            throw new TimeoutException($"{e.Message}; last error: {Failures.LastOrDefault()}", e);
        }
    }

    /// <summary>The keys whose puts have been acknowledged by now.</summary>
    public string[] AcknowledgedKeys() => [.. _acknowledged.Select(put => put.Key).Distinct()];

    /// <summary>The keys, by default all that were acknowledged, whose value a server does not
    /// return.</summary>
    public async Task<IReadOnlyList<string>> LostOnAsync(
        TestServer server, string consistency, string[]? keys = null)
    {
        const string Query = "SELECT coalesce(array_agg(k), '{}') "
            + "FROM unnest($1::text[], $2::text[]) u(k, v) "
            + "WHERE pgraft_kv_get(k, $3) IS DISTINCT FROM v";
        keys ??= AcknowledgedKeys();
        return await server.ScalarAsync<string[]>(
            Query, keys, keys.Select(ValueOf).ToArray(), consistency);
    }

    /// <summary>How many keys of this load a server has, acknowledged or not.</summary>
    public Task<long> CountOnAsync(TestServer server) =>
        server.ScalarAsync<long>("SELECT count(*) FROM pgraft_kv_list_keys($1)", _prefix);

    /// <summary>The longest time between two acknowledgements after a timestamp.</summary>
    public TimeSpan LongestGap(long since)
    {
        long[] times = [.. _acknowledged.Select(put => put.At).Where(at => at >= since).Order()];
        return times.Zip(times.Skip(1), Stopwatch.GetElapsedTime).Max();
    }

    /// <summary>Of the puts that were acknowledged after a timestamp, by any node or by some.
    /// </summary>
    public Latencies Latencies(long since = 0, Predicate<int>? isNode = null) => new(
        _acknowledged.Where(put => put.At >= since && (isNode?.Invoke(put.NodeId) ?? true))
            .Select(put => Stopwatch.GetElapsedTime(put.SentAt, put.At)));

    protected override async Task CallAsync(NpgsqlConnection connection, Client client)
    {
        string key = FormattableString.Invariant(
            $"{_prefix}{client.Number}/{client.Calls % _keysPerWriter}");
        long sent = Stopwatch.GetTimestamp();
        if (!await connection.ScalarAsync<bool>("SELECT pgraft_kv_put($1, $2)", key, ValueOf(key)))
        {
            throw new InvalidOperationException("the answer to a put is not true");
        }

        _acknowledged.Enqueue(new Put(key, client.Server.NodeId, sent, Stopwatch.GetTimestamp()));
        if (_rests && Environment.TickCount64 > Volatile.Read(ref _fullSpeedUntilMs))
        {
            // The pace of the load; nothing is waited for.
            await Task.Delay(RestMs);
        }
    }

    private static string ValueOf(string key) => $"value of {key}";

    private readonly record struct Put(string Key, int NodeId, long SentAt, long At);
}

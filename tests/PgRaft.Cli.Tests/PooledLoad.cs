// Clients of a pooler that have no timeouts and repeat nothing. Each transaction has two
// statements, prepared where PgBouncer allows that. The first client connects anew for each one.
// Threading: one task a client. Failure: an error is kept, and the client connects again.
using System.Collections.Concurrent;
using System.Diagnostics;
using Npgsql;

namespace PgRaft.Cli.Tests;

internal sealed class PooledLoad : IAsyncDisposable
{
    // The pace of the load; nothing is waited for.
    private const int RestMs = 20;

    private readonly ConcurrentQueue<Call> _calls = new();
    private readonly TestPooler[] _poolers;
    private readonly Task _running;
    private readonly int _clients;
    private volatile bool _isStopping;

    public PooledLoad(int clients, params TestPooler[] poolers)
    {
        (_clients, _poolers) = (clients, poolers);
        _running = Task.WhenAll(
            Enumerable.Range(0, clients).Select(client => Task.Run(() => RunAsync(client))));
    }

    public int Commits => _calls.Count(call => call.Error is null);

    public IEnumerable<string> Errors => _calls.Select(call => call.Error).OfType<string>();

    /// <summary>Waits until each client has committed a transaction that begins from now on.
    /// </summary>
    public Task GoesOnAsync()
    {
        long now = Stopwatch.GetTimestamp();
        return Poll.UntilAsync(
            "all clients commit",
            () => _calls.Where(call => call.Began > now && call.Error is null)
                .DistinctBy(call => call.Client).Count() == _clients);
    }

    public TimeSpan LongestWaitSince(long moment) => _calls.Where(call => call.Ended > moment)
        .Max(call => Stopwatch.GetElapsedTime(call.Began, call.Ended));

    /// <summary>From a failure until each client has had an answer or an error, and a transaction
    /// that has begun after it is committed.</summary>
    public TimeSpan RecoveryFrom(long failure)
    {
        long committed = _calls.Where(call => call.Began > failure && call.Error is null)
            .Min(call => call.Ended);
        long answered = _calls.Where(call => call.Began < committed - Stopwatch.Frequency / 2)
            .Max(call => call.Ended);
        return Stopwatch.GetElapsedTime(failure, Math.Max(committed, answered));
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _running.WaitAsync(Poll.DefaultDeadline);
    }

    private async Task RunAsync(int client)
    {
        var settings = _poolers[client % _poolers.Length].SettingsFor();
        settings.MaxAutoPrepare = TestPooler.HasPreparedStatements ? 10 : 0;
        await using var source = new NpgsqlDataSourceBuilder(settings.ConnectionString)
            .ConfigureTypeLoading(types => types.EnableTypeLoading(false)).Build();
        await using var connection = source.CreateConnection();
        while (!_isStopping)
        {
            long began = Stopwatch.GetTimestamp();
            string? error = await TryCommitAsync(connection, client);
            _calls.Enqueue(new(client, began, Stopwatch.GetTimestamp(), error));
            if (error is not null || client == 0)
            {
                await connection.CloseAsync();
            }

            await Task.Delay(client == 0 ? RestMs * 5 : RestMs);
        }
    }

    private static async Task<string?> TryCommitAsync(NpgsqlConnection connection, int client)
    {
        try
        {
            if (connection.State != System.Data.ConnectionState.Open)
            {
                await connection.OpenAsync();
            }

            await using var transaction = await connection.BeginTransactionAsync();
            await connection.ScalarAsync<int>("INSERT INTO t VALUES ($1) RETURNING i", -client - 1);
            await connection.ScalarAsync<int>("SELECT $1", client);
            await transaction.CommitAsync();
            return null;
        }
        catch (Exception e) when (e is NpgsqlException or IOException or InvalidOperationException)
        {
            return e.Message;
        }
    }

    private sealed record Call(int Client, long Began, long Ended, string? Error);
}

// A client on each server that adds up the accounts again and again. Whatever the server's role and
// however old its data, it must show each account once, and no half of a transfer.
//
// Threading: one task a server; the figures may be read at any time. Failure: kept in Violations.
using System.Collections.Concurrent;
using Npgsql;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class AccountReaders : IAsyncDisposable
{
    private const int RestMs = 50;
    private const int CallSeconds = 3;
    private readonly ConcurrentDictionary<string, bool> _violations = new();
    private readonly long _accounts;
    private readonly Task _running;
    private volatile bool _isStopping;
    private int _reads;

    /// <summary>Starts them; every server must have the table, with so many accounts.</summary>
    public AccountReaders(IEnumerable<TestServer> servers, long accounts)
    {
        _accounts = accounts;
        _running = Task.WhenAll(servers.Select(s => Task.Run(() => KeepReadingAsync(s))));
    }

    public int Reads => _reads;

    public IEnumerable<string> Violations => _violations.Keys;

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _running;
    }

    private async Task KeepReadingAsync(TestServer server)
    {
        while (!_isStopping)
        {
            try
            {
                await ReadAsync(server);
            }
            catch (PostgresException e) when (e.SqlState[..2] is not ("40" or "53" or "57"))
            {
                _violations[$"a reader on node {server.NodeId} was told: {e.Message}"] = true;
            }
            catch (Exception e) when (e is NpgsqlException or TimeoutException or IOException
                or InvalidOperationException)
            {
                // A conflict with recovery, no room, or the session was refused or ended.
            }

            await Task.Delay(RestMs);
        }
    }

    private async Task ReadAsync(TestServer server)
    {
        var settings = server.ConnectionSettings;
        settings.Timeout = settings.CommandTimeout = CallSeconds;

        // A primary without a permit lets in only such sessions.
        settings.Options = "-c default_transaction_read_only=on";
        await using var connection = await TestServer.OpenAsync(settings.ConnectionString);
        while (!_isStopping)
        {
            long[] seen = await connection.ScalarAsync<long[]>(
                "SELECT ARRAY[count(*), coalesce(sum(balance), 0)] FROM accounts");
            Interlocked.Increment(ref _reads);
            if (seen[0] != _accounts || seen[1] != 0)
            {
                _violations[$"node {server.NodeId} showed {seen[0]} of {_accounts} accounts with "
                    + $"{seen[1]} together at {DateTime.UtcNow:HH:mm:ss}"] = true;
            }

            await Task.Delay(RestMs);
        }
    }
}

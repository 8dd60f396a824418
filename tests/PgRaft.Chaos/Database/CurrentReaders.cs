// A client that stays with each server, asks for current reads, and reads how far the writers are.
// Whatever the server's role, it must show all that was acknowledged before the transaction began.
// Lone statements, prepared ones and transactions of both isolation levels take turns.
//
// Threading: one task a server; one other task may judge. Failure: errors are no reads.
using System.Diagnostics;
using Npgsql;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class CurrentReaders : IAsyncDisposable
{
    private const int RestMs = 20;
    private const int CallSeconds = 10;
    private const string Numbers = """
        SELECT ('0' || split_part(current_setting('pgraft.role'), ':', 1))::bigint
            || ARRAY(SELECT last_number::bigint FROM accounts WHERE id > 0 ORDER BY id)
        """;

    private static readonly (string? Begin, string Read)[] Ways =
    [
        (null, Numbers), (null, "EXECUTE numbers"), ("BEGIN", Numbers),
        ("BEGIN ISOLATION LEVEL REPEATABLE READ", Numbers),
    ];

    private readonly string _consistency;
    private readonly Task _running;
    private volatile bool _isStopping;

    /// <param name="servers">Each must have the accounts.</param>
    /// <param name="isOff">The control: sessions lack the setting, and count as if they had it.
    /// </param>
    public CurrentReaders(IEnumerable<TestServer> servers, bool isOff)
    {
        _consistency = isOff ? "off" : "current";
        _running = Task.WhenAll(servers.Select(s => Task.Run(() => KeepReadingAsync(s))));
    }

    public SeenNumbers Reads { get; } = new("was asked for a current read");

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _running;
    }

    private async Task KeepReadingAsync(TestServer server)
    {
        var settings = server.ConnectionSettings;
        settings.Timeout = settings.CommandTimeout = CallSeconds;

        // With this a primary that was replaced lets the session in.
        settings.Options =
            $"-c default_transaction_read_only=on -c pgraft.read_consistency={_consistency}";
        while (!_isStopping)
        {
            try
            {
                await using var session = await TestServer.OpenAsync(settings.ConnectionString);
                await session.ExecuteAsync($"PREPARE numbers AS {Numbers}");
                for (int turn = 0; !_isStopping; turn++)
                {
                    await ReadAsync(session, server.NodeId, Ways[turn % Ways.Length]);
                }
            }
            catch (Exception e) when (e is NpgsqlException or TimeoutException or IOException
                or InvalidOperationException)
            {
                await Task.Delay(RestMs);
            }
        }
    }

    private async Task ReadAsync(
        NpgsqlConnection session, int nodeId, (string? Begin, string Read) way)
    {
        await Task.Delay(RestMs);
        long sent = Stopwatch.GetTimestamp();
        await (way.Begin is null ? Task.CompletedTask : session.ExecuteAsync(way.Begin));
        Reads.Add(nodeId, sent, await session.ScalarAsync<long[]>(way.Read));
        await (way.Begin is null ? Task.CompletedTask : session.ExecuteAsync("COMMIT"));
    }
}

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
    private const int RestMs = 50;

    // A busy session waits in another way than one that has rested.
    private const int ReadsInRow = 5;
    private const string Numbers = """
        SELECT ('0' || split_part(current_setting('pgraft.role'), ':', 1))::bigint
            || ARRAY(SELECT last_number::bigint FROM accounts WHERE id > 0 ORDER BY id)
        """;

    private static readonly (string? Begin, string Read)[] Ways =
    [
        (null, Numbers), (null, "EXECUTE numbers"), ("BEGIN", Numbers),
        ("BEGIN ISOLATION LEVEL REPEATABLE READ", Numbers),
    ];

    private readonly Sessions _sessions;

    /// <param name="servers">Each must have the accounts.</param>
    /// <param name="isOff">The control: sessions lack the setting, and count as if they had it.
    /// </param>
    public CurrentReaders(IEnumerable<TestServer> servers, bool isOff)
    {
        // With the first option a primary that was replaced lets the session in.
        _sessions = new Sessions(
            servers,
            "-c default_transaction_read_only=on "
                + $"-c pgraft.read_consistency={(isOff ? "off" : "current")}",
            ReadAsync);
    }

    public SeenNumbers Reads { get; } = new("was asked for a current read");

    public ValueTask DisposeAsync() => _sessions.DisposeAsync();

    private async Task ReadAsync(NpgsqlConnection session, int nodeId, int turn)
    {
        var way = Ways[turn % Ways.Length];
        if (turn == 0)
        {
            await session.ExecuteAsync($"PREPARE numbers AS {Numbers}");
        }

        await Task.Delay(turn % ReadsInRow == 0 ? RestMs : 0);
        long sent = Stopwatch.GetTimestamp();
        await (way.Begin is null ? Task.CompletedTask : session.ExecuteAsync(way.Begin));
        Reads.Add(nodeId, sent, await session.ScalarAsync<long[]>(way.Read));
        await (way.Begin is null ? Task.CompletedTask : session.ExecuteAsync("COMMIT"));
    }
}

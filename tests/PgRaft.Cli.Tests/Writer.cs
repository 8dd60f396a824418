// A client that commits numbers on whichever server takes writes, and measures its longest pause.
// Threading: a thread of its own, so that a busy thread pool is not taken for a pause.
// Failure: a commit that fails is not counted, and the next one connects again.
using System.Diagnostics;
using Npgsql;

namespace PgRaft.Cli.Tests;

internal sealed class Writer : IAsyncDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly List<int> _acknowledged = [];
    private readonly (string Address, int Port)[] _targets;
    private readonly Task _running;
    private TimeSpan _longestPause;
    private long _lastCommit;

    private Writer((string, int)[] targets)
    {
        _targets = targets;
        _running = Task.Factory.StartNew(
            Run, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
    }

    /// <summary>Returns after the first commit. The first site is the primary. With a port, the
    /// client connects to a proxy on that port.</summary>
    public static async Task<Writer> StartAsync(Site[] sites, int? port = null)
    {
        await sites[0].SqlAsync("CREATE TABLE written (i integer)");
        var writer = new Writer([.. sites.Select(site => (site.Address, port ?? site.Port))]);
        await writer.AwaitCommitAsync();
        return writer;
    }

    /// <summary>Ends after one more commit, and returns the longest time between two.</summary>
    public async Task<TimeSpan> StopAsync()
    {
        await AwaitCommitAsync();
        await DisposeAsync();
        return _longestPause;
    }

    public Task AssertNothingLostAsync(Site site) => Poll.UntilAsync(
        "it has every acknowledged commit", () => site.TrySqlAsync("TABLE written"),
        rows => !_acknowledged.Select(i => $"{i}").Except(rows.Split('\n')).Any(),
        TimeSpan.FromSeconds(60));

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _running;
    }

    public async Task AwaitCommitAsync()
    {
        long now = Stopwatch.GetTimestamp();
        await Poll.UntilAsync(
            "a commit is acknowledged", () => Volatile.Read(ref _lastCommit) > now,
            TimeSpan.FromSeconds(60));
    }

    private void Run()
    {
        for (int turn = 0, number = 0; !_stop.Token.WaitHandle.WaitOne(20); turn++)
        {
            var (address, port) = _targets[turn % _targets.Length];
            try
            {
                using var connection = new NpgsqlConnection(
                    $"Host={address};Port={port};Username={TestRun.SuperUser};"
                        + "Password=other;Database=postgres;Pooling=false;SSL Mode=Disable;"
                        + "GSS Encryption Mode=Disable;Server Compatibility Mode=NoTypeLoading");
                connection.Open();
                while (!_stop.Token.WaitHandle.WaitOne(5))
                {
                    using var insert =
                        new NpgsqlCommand($"INSERT INTO written VALUES ({++number})", connection);
                    insert.ExecuteNonQuery();
                    Note(number);
                }
            }
            catch (NpgsqlException)
            {
                // It is a standby, or down.
            }
        }
    }

    private void Note(int number)
    {
        _acknowledged.Add(number);
        var pause = _lastCommit == 0 ? TimeSpan.Zero : Stopwatch.GetElapsedTime(_lastCommit);
        _longestPause = pause > _longestPause ? pause : _longestPause;
        Volatile.Write(ref _lastCommit, Stopwatch.GetTimestamp());
    }
}

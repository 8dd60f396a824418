// The application of the random year, and the model of its table. One client writes through the
// pooler, and one tries each server directly. So a second primary acknowledges rows too, which the
// cluster then lacks.
// Threading: a task for each client; the model is under its lock. Failure: an assertion with the
// numbers that differ.
using Npgsql;

namespace PgRaft.Cli.Tests;

internal sealed class Ledger : IAsyncDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly Task[] _clients;

    // Whether the row with each number must be there, must be absent, or may be either.
    private readonly List<bool?> _rows = [];
    private readonly List<Life> _lives = [];
    private int _commits;
    private int _pooledCommits;

    public Ledger(Site[] sites, TestPooler pooler) => _clients =
    [
        .. sites.Append(null).Select(site =>
        {
            var settings = pooler.SettingsFor();
            (settings.Timeout, settings.CommandTimeout) = (15, 15);
            (settings.Host, settings.Port) =
                site is null ? (settings.Host, settings.Port) : ("@pgraft", site.Port);
            return Task.Run(() => WriteAsync(settings.ConnectionString, site is null));
        }),
    ];

    public int Commits => Volatile.Read(ref _commits);

    public DateTimeOffset Began { get; } = DateTimeOffset.UtcNow;

    /// <summary>Returns the first differences between a model and the table's rows.</summary>
    public static string[] Compare(bool?[] model, HashSet<string> rows) =>
    [
        .. model.Index().Where(row => row.Item == !rows.Contains($"{row.Index}"))
            .Select(row => $"{row.Index} is {(row.Item!.Value ? "lost" : "there")}").Take(20),
    ];

    /// <summary>Returns the model as it was at a time before the last check.</summary>
    public bool?[] At(DateTimeOffset time)
    {
        lock (_rows)
        {
            return
            [
                .. _lives.Select(life => time < life.Sent || time >= life.GoneFrom ? false
                    : life.Acknowledged <= time && !(life.KeptUntil < time) ? true
                    : (bool?)null),
            ];
        }
    }

    /// <summary>Returns the model as it is now.</summary>
    public bool?[] Mark()
    {
        lock (_rows)
        {
            return [.. _rows];
        }
    }

    /// <summary>A command has announced that commits after this mark may be lost.</summary>
    /// <param name="safe">The commits that must stay.</param>
    /// <param name="discarded">The numbers that must be gone.</param>
    public void AcceptLoss(bool?[] safe, IEnumerable<int> discarded)
    {
        lock (_rows)
        {
            for (int i = 0; i < _rows.Count; i++)
            {
                _rows[i] = i < safe.Length ? safe[i] : null;
            }

            discarded.ToList().ForEach(i => _rows[i] = false);
        }
    }

    /// <summary>Waits until the client of the pooler has committed so often again.</summary>
    public Task AwaitCommitsAsync(int count)
    {
        int wanted = Volatile.Read(ref _pooledCommits) + count;
        return Poll.UntilAsync(
            "the application commits", () => Volatile.Read(ref _pooledCommits) >= wanted,
            TimeSpan.FromMinutes(2));
    }

    /// <summary>Returns the mark that all servers are known to have.</summary>
    public async Task<bool?[]> CheckAsync(Site[] sites)
    {
        bool?[] model = Mark();
        var marked = DateTimeOffset.UtcNow;
        HashSet<string> found = [];
        foreach (var site in sites)
        {
            await Poll.UntilAsync(
                $"{site.Root} has the rows of the model",
                async () =>
                {
                    var rows = (await site.TrySqlAsync("TABLE ledger")).Split('\n').ToHashSet();
                    found.UnionWith(rows);
                    return Compare(model, rows);
                },
                differences => differences is [], TimeSpan.FromMinutes(1));
        }

        NoteLosses(found, marked);
        return model;
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAll(_clients);
        _stop.Dispose();
    }

    private async Task WriteAsync(string settings, bool isPooled)
    {
        using var reconnects = new PeriodicTimer(TimeSpan.FromMilliseconds(500));
        using var pace = new PeriodicTimer(TimeSpan.FromMilliseconds(100));
        while (!_stop.IsCancellationRequested && await reconnects.WaitForNextTickAsync())
        {
            try
            {
                await using var session = await TestServer.OpenAsync(settings);
                while (!_stop.IsCancellationRequested && await pace.WaitForNextTickAsync())
                {
                    if (!await session.ScalarAsync<bool>("SELECT pg_is_in_recovery()"))
                    {
                        await InsertAsync(session);
                        Interlocked.Add(ref _pooledCommits, isPooled ? 1 : 0);
                    }
                }
            }
            catch (Exception e) when (e is NpgsqlException or TimeoutException or IOException)
            {
                // The outcome of an insert that has failed stays unknown.
            }
        }
    }

    private async Task InsertAsync(NpgsqlConnection session)
    {
        int number;
        lock (_rows)
        {
            number = _rows.Count;
            _rows.Add(null);
            _lives.Add(new(DateTimeOffset.UtcNow));
        }

        await session.ExecuteAsync($"INSERT INTO ledger VALUES ({number})");
        lock (_rows)
        {
            _rows[number] = true;
            _lives[number].Acknowledged = DateTimeOffset.UtcNow;
            _commits++;
        }
    }

    // Clients had the lost rows at least until the last of them was acknowledged, and no longer
    // when the next row was.
    private void NoteLosses(HashSet<string> found, DateTimeOffset marked)
    {
        lock (_rows)
        {
            var lost = _lives.Where((life, i) => life.Acknowledged < marked
                && life.KeptUntil is null && !found.Contains($"{i}")).ToList();
            var until = lost.Max(life => life.Acknowledged);
            var next = _lives.Where(life => life.Sent > until).Min(life => life.Acknowledged);
            lost.ForEach(life => (life.KeptUntil, life.GoneFrom) = (until, next));
        }
    }

    private sealed record Life(DateTimeOffset Sent)
    {
        public DateTimeOffset? Acknowledged { get; set; }

        public DateTimeOffset? KeptUntil { get; set; }

        public DateTimeOffset? GoneFrom { get; set; }
    }
}

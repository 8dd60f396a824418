// Clients that call servers over and over until they are stopped: what every load on the key-value
// store has in common. A load says only what one call is.
//
// Threading: each client is a task with its own connection; one test starts and stops them.
// Failure: an error is kept, and the client connects again. Whether there may be any is for the
// test to say.

using System.Collections.Concurrent;
using System.Diagnostics;
using Npgsql;

namespace PgRaft.Harness;

internal abstract class Load : IAsyncDisposable
{
    // Not to spin while a server is unreachable.
    private static readonly TimeSpan AfterError = TimeSpan.FromMilliseconds(20);

    private readonly CancellationTokenSource _stop = new();
    private readonly ConcurrentQueue<string> _failures = new();
    private readonly List<Task> _clients = [];

    /// <summary>What every error said.</summary>
    public IReadOnlyCollection<string> Failures => _failures;

    /// <summary>A client begins a call once in so long, or when the last one is over.</summary>
    protected TimeSpan Period { get; init; }

    /// <summary>What a client says first in each session.</summary>
    protected string? SessionSettings { get; init; }

    /// <summary>Ends the clients when the calls under way are over.</summary>
    public async Task StopAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAll(_clients);
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _stop.Dispose();
    }

    /// <summary>Starts so many clients on each server, spread evenly over a period.</summary>
    protected void Start(IEnumerable<TestServer> servers, int clientsPerServer)
    {
        TestServer[] places = [.. servers.SelectMany(s => Enumerable.Repeat(s, clientsPerServer))];
        foreach (var (index, server) in places.Index())
        {
            var client = new Client(server, _clients.Count);
            _clients.Add(Task.Run(() => RunAsync(client, Period * index / places.Length)));
        }
    }

    protected abstract Task CallAsync(NpgsqlConnection connection, Client client);

    private async Task RunAsync(Client client, TimeSpan first)
    {
        await PauseAsync(first);
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                await RunSessionAsync(client);
            }
            catch (Exception e) when (e is NpgsqlException or IOException or TimeoutException
                or InvalidOperationException)
            {
                _failures.Enqueue($"node {client.Server.NodeId}: {e.Message}");
                await PauseAsync(AfterError);
            }
        }
    }

    private async Task RunSessionAsync(Client client)
    {
        await using var connection = await client.Server.OpenAsync();
        if (SessionSettings is not null)
        {
            await connection.ExecuteAsync(SessionSettings);
        }

        while (!_stop.IsCancellationRequested)
        {
            long start = Stopwatch.GetTimestamp();
            client.Calls++;
            await CallAsync(connection, client);
            await PauseAsync(Period - Stopwatch.GetElapsedTime(start));
        }
    }

    // The pace of the load; nothing is waited for.
    private async Task PauseAsync(TimeSpan pause)
    {
        if (pause > TimeSpan.Zero)
        {
            await Task.Delay(pause, _stop.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    protected sealed class Client(TestServer server, int number)
    {
        public TestServer Server => server;

        /// <summary>From 0, in the order in which they were started.</summary>
        public int Number => number;

        /// <summary>How many calls it has begun.</summary>
        public int Calls { get; set; }

        /// <summary>How many of them have an outcome that it does not know.</summary>
        public int CallsLeftOpen { get; set; }

        public Random Random { get; } = new(number);
    }
}

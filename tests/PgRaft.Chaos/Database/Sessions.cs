// A session on each server, which is opened again whenever it ends.
//
// Threading: one task a server. Failure: errors of a session only end that session.
using Npgsql;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class Sessions : IAsyncDisposable
{
    private const int RestMs = 50;
    private const int CallSeconds = 10;

    private readonly Task _running;
    private volatile bool _isStopping;

    public Sessions(IEnumerable<TestServer> servers, string options, Turn take) =>
        _running = Task.WhenAll(servers.Select(s => Task.Run(() => KeepAsync(s, options, take))));

    /// <summary>What a session does again and again; its turns are counted from 0.</summary>
    public delegate Task Turn(NpgsqlConnection session, int nodeId, int turn);

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _running;
    }

    private async Task KeepAsync(TestServer server, string options, Turn take)
    {
        var settings = server.ConnectionSettings;
        settings.Timeout = settings.CommandTimeout = CallSeconds;
        settings.Options = options;
        while (!_isStopping)
        {
            try
            {
                await using var session = await TestServer.OpenAsync(settings.ConnectionString);
                for (int turn = 0; !_isStopping; turn++)
                {
                    await take(session, server.NodeId, turn);
                }
            }
            catch (Exception e) when (e is NpgsqlException or TimeoutException or IOException
                or InvalidOperationException)
            {
                await Task.Delay(RestMs);
            }
        }
    }
}

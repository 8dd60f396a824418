// Ends the pause of a loop early.
// Threading: one loop waits; any thread rings, also after the end. Failure: none.
namespace PgRaft.Server.Database;

internal sealed class Alarm : IDisposable
{
    private readonly SemaphoreSlim _rung = new(0, 1);

    public void Ring()
    {
        try
        {
            if (_rung.CurrentCount == 0)
            {
                _rung.Release();
            }
        }
        catch (Exception e) when (e is SemaphoreFullException or ObjectDisposedException)
        {
            // Somebody else has rung, or the loop has ended.
        }
    }

    public Task WaitAsync(int timeoutMs, CancellationToken token) =>
        _rung.WaitAsync(timeoutMs, token);

    public void Dispose() => _rung.Dispose();
}

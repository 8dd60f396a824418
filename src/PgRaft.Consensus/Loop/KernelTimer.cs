// A timer of the kernel (timerfd), and a thread that waits for it.
//
// Why: the consensus loop sets its timer for almost every batch, and moves it when the batch leaves
// in time. The class library's timer wakes its own thread twice and the pool once for that. This
// one wakes no thread unless it expires, and then does not wait for the pool.
// Threading: Set and Dispose from any thread. The callback runs on the timer's thread, one call at
// a time; one may still run after Dispose. Failure: PgraftException if there is no descriptor.
using Microsoft.Win32.SafeHandles;
using PgRaft.Consensus.Storage;

namespace PgRaft.Consensus.Loop;

/// <summary>Calls back once when a time has passed.</summary>
internal sealed class KernelTimer : IDisposable
{
    private readonly Lock _gate = new();
    private readonly SafeFileHandle _descriptor = Libc.NewTimer();
    private readonly Action _expired;
    private volatile bool _isDisposed;

    /// <summary>Begins without a time.</summary>
    /// <param name="expired">Must not throw.</param>
    public KernelTimer(Action expired)
    {
        _expired = expired;
        new Thread(Run) { Name = "pgraft timer", IsBackground = true }.Start();
    }

    /// <summary>Replaces the time that was set before.</summary>
    /// <param name="delay">From now; null = never.</param>
    public void Set(TimeSpan? delay)
    {
        lock (_gate)
        {
            if (!_isDisposed)
            {
                // For the kernel 0 means never.
                Libc.SetTimer(
                    _descriptor, delay is { } time ? Math.Max(1, (long)time.TotalNanoseconds) : 0);
            }
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        lock (_gate)
        {
            if (!_isDisposed)
            {
                _isDisposed = true;
                Libc.SetTimer(_descriptor, 1);
            }
        }
    }

    private void Run()
    {
        while (!_isDisposed)
        {
            if (Libc.WaitEvent(_descriptor) && !_isDisposed)
            {
                _expired();
            }
        }

        // Dispose may still be using it.
        lock (_gate)
        {
            _descriptor.Dispose();
        }
    }
}

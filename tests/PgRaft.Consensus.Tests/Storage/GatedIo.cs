// A real disk whose syncs of files, or what else the test says, wait while a gate is closed, and
// whose files cannot be opened when the test says so.
// Threading: any; whoever syncs waits. Failure: the disk's, and the test's. A gate that stays
// closed throws, so that a test which waits for what it holds up fails and does not hang.
using PgRaft.Consensus.Storage;

namespace PgRaft.Consensus.Tests.Storage;

internal sealed class GatedIo : HookedIo, IDisposable
{
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(1);

    private readonly ManualResetEventSlim _open = new(true);
    private readonly TaskCompletionSource _syncWaits =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Ends when one has come to the closed gate.</summary>
    public Task SyncWaits => _syncWaits.Task;

    /// <summary>What the system says when a file of a path is opened that exists; 0 = it is open.
    /// </summary>
    public Func<string, int> ErrnoOf { get; set; } = _ => 0;

    /// <summary>What waits.</summary>
    public Func<IoOperation, string, bool> Holds { get; init; } =
        (operation, _) => operation == IoOperation.Sync;

    public void Open() => _open.Set();

    public void Close() => _open.Reset();

    public void Dispose() => _open.Dispose();

    protected override void Opening(string path)
    {
        if (ErrnoOf(path) is not 0 and var errno)
        {
            // As the runtime throws it: see DescriptorShortageTests.
            throw StorageErrors.FromException(
                new IOException($"error {errno} : '{path}'", errno), "open", path);
        }
    }

    protected override void Before(IoOperation operation, string path)
    {
        if (Holds(operation, path) && !_open.IsSet)
        {
            _syncWaits.TrySetResult();
            if (!_open.Wait(Limit))
            {
                throw new TimeoutException($"the test has not opened the gate for {path}");
            }
        }
    }
}

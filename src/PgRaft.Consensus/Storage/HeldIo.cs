// The files of a data directory, for as long as its lock is held.
//
// Why: events begin work that no caller waits for, such as saving a notice or a term. After a stop
// such work would change a directory that is being deleted, or that another node has locked. So the
// release waits for the changes of names that are under way, and later ones are refused. A file
// that is still open then is a temporary one, which can no longer get its name.
// Threading: as IStorageIo. Failure: the disk's; StatusCode.Stopping after the release.
using PgRaft.Core;

namespace PgRaft.Consensus.Storage;

internal sealed class HeldIo(IStorageIo disk) : IStorageIo
{
    private readonly object _gate = new();
    private int _changes;
    private bool _isReleased;

    public IStorageFile OpenRead(string path) => disk.OpenRead(path);

    public IStorageFile OpenForeign(string path) => disk.OpenForeign(path);

    public IReadOnlyList<string> List(string directory) => disk.List(directory);

    public bool Exists(string path) => disk.Exists(path);

    public long FreeBytes(string directory) => disk.FreeBytes(directory);

    public void SyncDirectory(string path) => disk.SyncDirectory(path);

    public IStorageFile Open(string path) => Change(() => disk.Open(path));

    public IStorageFile Create(string path) => Change(() => disk.Create(path));

    public IStorageFile CreateNew(string path) => Change(() => disk.CreateNew(path));

    public void CreateDirectory(string path) => Change(() => disk.CreateDirectory(path));

    public void Rename(string source, string target) => Change(() => disk.Rename(source, target));

    public void RenameNew(string source, string target) =>
        Change(() => disk.RenameNew(source, target));

    public void Delete(string path) => Change(() => disk.Delete(path));

    /// <summary>Returns when no change is under way, and none can begin.</summary>
    public void Release()
    {
        lock (_gate)
        {
            _isReleased = true;
            while (_changes > 0)
            {
                Monitor.Wait(_gate);
            }
        }
    }

    private void Change(Action change) => Change(() =>
    {
        change();
        return true;
    });

    // The gate is not held meanwhile, so that a slow change of one file holds up no other.
    private T Change<T>(Func<T> change)
    {
        lock (_gate)
        {
            if (_isReleased)
            {
                throw new PgraftException(StatusCode.Stopping, "the node has stopped");
            }

            _changes++;
        }

        try
        {
            return change();
        }
        finally
        {
            lock (_gate)
            {
                _changes--;
                Monitor.PulseAll(_gate);
            }
        }
    }
}

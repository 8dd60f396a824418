// Makes the successor of a KvView: the rules of etcd's store. One revision per write that changes
// something; a delete leaves a tombstone so that older revisions stay readable; compaction is the
// only thing that forgets.
//
// Threading: the single writer. Failure: an exception leaves the original view whole.
using PgRaft.Core.Collections;

namespace PgRaft.Core.Kv;

/// <summary>A mutable successor of one view.</summary>
internal sealed class KvEditor(KvView view)
{
    private readonly KeyMapEditor _map = view.Map.Edit();
    private KvStats _stats = view.Stats;

    public long Revision => _stats.Revision;

    /// <summary>The stored key that the last write made disposable history for, or null.</summary>
    public byte[]? SupersededKey { get; private set; }

    /// <summary>How much history that is.</summary>
    public long SupersededBytes { get; private set; }

    public KvView Freeze() => new(_map.Freeze(), _stats);

    /// <summary>Revision of the last change of a key; 0 = there is none.</summary>
    public long ModRevisionOf(ReadOnlySpan<byte> key) =>
        _map.TryGet(key, out _, out var newest) && !newest.IsTombstone ? newest.ModRevision : 0;

    /// <summary>Sets a key and takes the next revision. Copies both spans.</summary>
    /// <returns>Whether the key was alive.</returns>
    public bool Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, long leaseId)
    {
        SupersededKey = null;
        bool isStored = _map.TryEdit(key, out var place);
        var newest = isStored ? place.Newest : null;
        var live = newest is { IsTombstone: false } ? newest : null;
        long revision = _stats.Revision + 1;
        var version = new KeyVersion
        {
            Value = value.ToArray(),
            ModRevision = revision,
            CreateRevision = live?.CreateRevision ?? revision,
            Version = (live?.Version ?? 0) + 1,
            LeaseId = leaseId,
            Previous = newest,
        };
        if (isStored)
            place.Newest = version;
        else
            _map.Set(key.ToArray(), version);
        if (live is not null)
            NoteSuperseded(place.Key, version);
        int added = live is null ? key.Length : -live.Value!.Length;
        _stats = _stats with
        {
            Revision = revision,
            TotalKeys = _stats.TotalKeys + (live is null ? 1 : 0),
            TotalBytes = _stats.TotalBytes + value.Length + added,
            Puts = _stats.Puts + 1,
        };
        return live is not null;
    }

    /// <summary>Deletes a key, and takes the next revision if it was alive.</summary>
    /// <returns>Whether the key was alive.</returns>
    public bool Delete(ReadOnlySpan<byte> key)
    {
        SupersededKey = null;
        if (!_map.TryGet(key, out var storedKey, out var newest) || newest.IsTombstone)
            return false;
        long revision = _stats.Revision + 1;
        var tombstone = new KeyVersion
        {
            Value = null,
            ModRevision = revision,
            CreateRevision = 0,
            Version = 0,
            LeaseId = 0,
            Previous = newest,
        };
        _map.Set(storedKey, tombstone);
        NoteSuperseded(storedKey, tombstone);
        _stats = _stats with
        {
            Revision = revision,
            TotalKeys = _stats.TotalKeys - 1,
            TotalBytes = _stats.TotalBytes - key.Length - newest.Value!.Length,
            Deletes = _stats.Deletes + 1,
        };
        return true;
    }

    /// <summary>Forgets what no read at or after <paramref name="revision"/> can see.</summary>
    /// <param name="revision">More than the compacted revision, at most the current one.</param>
    /// <param name="keys">At least the keys with history superseded up to it.</param>
    public void Compact(long revision, IEnumerable<byte[]> keys)
    {
        var chunks = keys.Select(static key => new ReadOnlyMemory<byte>(key))
            .Chunk(KeyMapPrefetch.MaxKeys);
        foreach (var chunk in chunks)
        {
            _map.Prefetch(chunk);
            foreach (var key in chunk)
            {
                Compact(revision, key.Span);
            }
        }

        _stats = _stats with { CompactedRevision = revision };
    }

    private void Compact(long revision, ReadOnlySpan<byte> key)
    {
        if (!_map.TryEdit(key, out var place))
        {
            return;
        }

        if (place.Newest.Compact(revision) is { } kept)
        {
            place.Newest = kept;
        }
        else
        {
            _map.Remove(key);
        }
    }

    private void NoteSuperseded(byte[] key, KeyVersion by)
    {
        SupersededKey = key;
        SupersededBytes = by.SupersededBytes(key);
    }
}

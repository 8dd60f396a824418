// Which keys have history to drop, and how much, by the revision that made it disposable, so that a
// compaction costs what it drops and not a walk over all keys. It can be rebuilt from a view, so it
// is neither part of the image nor of a snapshot.
//
// Threading: the single writer; Bytes by any thread. Failure: none.
namespace PgRaft.Core.Kv;

/// <summary>Keys with superseded versions, in ascending order of the superseding revision.
/// </summary>
internal sealed class CompactionQueue
{
    private const int TrimAbove = 1 << 16;
    private const int UsualKeys = 2048;
    private readonly Queue<(long Revision, byte[] Key, long Bytes)> _superseded = new();
    private long _bytes;

    public int Count => _superseded.Count;

    /// <summary>All that a compaction up to now would drop.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    public static CompactionQueue Rebuild(KvView view)
    {
        var found = new List<(long Revision, byte[] Key, long Bytes)>();
        var cursor = view.Map.Seek([]);
        while (cursor.MoveNext())
        {
            for (var version = cursor.Newest; version is not null; version = version.Previous)
            {
                if (version.Supersedes)
                {
                    found.Add((
                        version.ModRevision, cursor.Key, version.SupersededBytes(cursor.Key)));
                }
            }
        }

        found.Sort(static (a, b) => a.Revision.CompareTo(b.Revision));
        var queue = new CompactionQueue();
        foreach (var (revision, key, bytes) in found)
            queue.Enqueue(revision, key, bytes);
        return queue;
    }

    public void Enqueue(long revision, byte[] key, long bytes)
    {
        _superseded.Enqueue((revision, key, bytes));
        Volatile.Write(ref _bytes, _bytes + bytes);
    }

    /// <summary>The first revision up to which to compact so that at most so many
    /// <paramref name="bytes"/> are left; 0 when it is so already. Linear in what goes.</summary>
    public long RevisionLeaving(long bytes)
    {
        long left = _bytes;
        long leaving = 0;
        foreach (var (revision, _, superseded) in _superseded)
        {
            if (left <= bytes)
                break;
            left -= superseded;
            leaving = revision;
        }

        return leaving;
    }

    /// <summary>The distinct keys superseded up to <paramref name="revision"/>; leaves them queued.
    /// </summary>
    public HashSet<byte[]> KeysUpTo(long revision)
    {
        // Stored key arrays are shared, so reference equality finds nearly all repeats; a key that
        // was dropped and came back appears twice, which costs a lookup.
        var keys = new HashSet<byte[]>(
            CountUpTo(revision, UsualKeys), ReferenceEqualityComparer.Instance);
        foreach (var (superseded, key, _) in _superseded)
        {
            if (superseded > revision)
                break;
            keys.Add(key);
        }

        return keys;
    }

    public void DequeueUpTo(long revision)
    {
        int before = _superseded.Count;
        long left = _bytes;
        while (_superseded.TryPeek(out var head) && head.Revision <= revision)
            left -= _superseded.Dequeue().Bytes;
        Volatile.Write(ref _bytes, left);
        if (before - _superseded.Count > TrimAbove)
            _superseded.TrimExcess();
    }

    // Looking at each key brings it into the cache: in this loop the misses overlap.
    private int CountUpTo(long revision, int most)
    {
        int count = 0;
        foreach (var (superseded, key, _) in _superseded)
        {
            if (superseded > revision || count == most)
            {
                break;
            }

            count += Math.Min(key.Length, 1);
        }

        return count;
    }
}

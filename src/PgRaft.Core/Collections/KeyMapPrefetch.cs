// Brings into the processor's cache what the searches for some keys, or a walk, are about to read.
//
// Why: a search misses the cache about ten times, and each miss must end before the next address is
// known. Here the keys go down the tree side by side, a level at a time, in loops so short that the
// processor waits for all their misses at once.
// Threading: reads only; any thread that may read the nodes. Failure: none.
using System.Runtime.CompilerServices;

using PgRaft.Core.Kv;

namespace PgRaft.Core.Collections;

internal static class KeyMapPrefetch
{
    /// <summary>Most keys of one call.</summary>
    public const int MaxKeys = KeyMapNode.Capacity;

    /// <returns>A sum without meaning, for which the compiler must keep the reads.</returns>
    [MethodImpl(MethodImplOptions.NoInlining)]
    public static long Load(KeyMapNode? root, ReadOnlySpan<ReadOnlyMemory<byte>> keys)
    {
        KeyMapNode.Slots<object?> slots = default;
        var items = slots[..keys.Length];
        items.Fill(root);
        long sum = 0;
        for (int level = root?.Level ?? -1; level >= 0; level--)
        {
            sum += LoadNodes(items);
            for (int i = 0; i < items.Length; i++)
            {
                var node = (KeyMapNode)items[i]!;
                int index = level > 0 ? node.SearchChild(keys[i].Span) : node.Search(keys[i].Span);
                items[i] = index >= 0 ? node.Items[index] : null;
            }
        }

        return sum + LoadVersions(items);
    }

    /// <summary>The same for a walk over the keys and versions of a leaf.</summary>
    [MethodImpl(MethodImplOptions.NoInlining)]
    public static long LoadLeaf(KeyMapNode leaf)
    {
        long sum = 0;
        for (int i = 0; i < leaf.Count; i++)
        {
            sum += leaf.Keys[i].Length;
        }

        ReadOnlySpan<object?> versions = leaf.Items[..leaf.Count];
        sum += LoadVersions(versions);
        foreach (object? item in versions)
        {
            var previous = ((KeyVersion)item!).Previous;
            sum += (previous?.Value?.Length ?? 0) + (previous?.Previous?.ModRevision ?? 0);
        }

        return sum;
    }

    // One read for each 64 bytes.
    private static long LoadNodes(ReadOnlySpan<object?> nodes)
    {
        long sum = 0;
        foreach (object? item in nodes)
        {
            var node = (KeyMapNode)item!;
            sum += node.Items[KeyMapNode.Capacity / 2] == node.Items[^1] ? 1 : 0;
        }

        foreach (object? item in nodes)
        {
            sum += ((KeyMapNode)item!).Keys.Load();
        }

        return sum;
    }

    private static long LoadVersions(ReadOnlySpan<object?> versions)
    {
        long sum = 0;
        foreach (object? item in versions)
        {
            sum += (item as KeyVersion)?.LeaseId ?? 0;
        }

        foreach (object? item in versions)
        {
            var version = item as KeyVersion;
            sum += (version?.Value?.Length ?? 0) + (version?.Previous?.ModRevision ?? 0);
        }

        return sum;
    }
}

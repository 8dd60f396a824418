// The keys of one node of a KeyMap. They are apart from the node's items, so that a new version of
// a key copies only those.
//
// Why it is hard: each key is an array of its own, and a search that compares them misses the
// processor's cache at every step. So seven bytes of each key are kept here, side by side: its
// head, which follows the prefix that all keys of the node share. Only keys that go on behind equal
// heads are looked at, and the prefix only if it is longer than a head.
// Threading: as KeyMapNode. Failure: none.
using System.Buffers.Binary;

namespace PgRaft.Core.Collections;

/// <summary>Up to <see cref="KeyMapNode.Capacity"/> keys.</summary>
internal sealed class KeyMapKeys(object owner)
{
    private const int HeadBytes = sizeof(ulong) - 1;
    private KeyMapNode.Slots<ulong> _heads;
    private KeyMapNode.Slots<byte[]> _keys;

    // Invariant: all keys begin with the same so many bytes.
    private int _prefixBytes;
    private ulong _prefixHead;
    private object _owner = owner;

    public int Count { get; private set; }

    public byte[] this[int index] => _keys[index];

    /// <summary>These if <paramref name="owner"/> may change them, else a copy that it may.
    /// </summary>
    public KeyMapKeys EditableBy(object owner)
    {
        if (ReferenceEquals(_owner, owner))
        {
            return this;
        }

        var copy = (KeyMapKeys)MemberwiseClone();
        copy._owner = owner;
        return copy;
    }

    /// <summary>Index of <paramref name="key"/> among those from <paramref name="from"/> on, which
    /// are in ascending order; or the complement of where it belongs.</summary>
    public int Search(ReadOnlySpan<byte> key, int from)
    {
        if (!HasPrefix(key))
        {
            return key.SequenceCompareTo(_keys[0]) < 0 ? ~from : ~Count;
        }

        ulong head = HeadOf(key[_prefixBytes..]);
        bool isLonger = key.Length - _prefixBytes > HeadBytes;
        int low = from;
        int high = Count - 1;
        while (low <= high)
        {
            int middle = (low + high) >>> 1;
            int order = isLonger && head == _heads[middle]
                ? key.SequenceCompareTo(_keys[middle])
                : head.CompareTo(_heads[middle]);
            if (order == 0)
            {
                return middle;
            }

            (low, high) = order > 0 ? (middle + 1, high) : (low, middle - 1);
        }

        return ~low;
    }

    /// <summary>Reads what a search reads, for <see cref="KeyMapPrefetch"/>.</summary>
    public long Load() => Count + (long)(_heads[0] + _heads[KeyMapNode.Capacity / 2] + _heads[^1]);

    public void InsertAt(int index, byte[] key)
    {
        bool hasPrefix = Count > 0 && HasPrefix(key);
        _keys[index..Count].CopyTo(_keys[(index + 1)..]);
        _heads[index..Count].CopyTo(_heads[(index + 1)..]);
        _keys[index] = key;
        Count++;
        if (hasPrefix)
        {
            _heads[index] = HeadOf(key.AsSpan(_prefixBytes));
        }
        else
        {
            FindHeads();
        }
    }

    public void RemoveAt(int index)
    {
        _keys[(index + 1)..Count].CopyTo(_keys[index..]);
        _heads[(index + 1)..Count].CopyTo(_heads[index..]);
        _keys[--Count] = null!;
        if (Count == 0)
        {
            FindHeads();
        }
    }

    /// <summary>Appends those of others from an index on; all must fit.</summary>
    public void Append(KeyMapKeys others, int from)
    {
        others._keys[from..others.Count].CopyTo(_keys[Count..]);
        Count += others.Count - from;
        FindHeads();
    }

    public void Truncate(int count)
    {
        _keys[count..Count].Clear();
        Count = count;
        FindHeads();
    }

    private void FindHeads()
    {
        _prefixBytes = Count == 0 ? 0 : _keys[0].Length;
        for (int i = 1; i < Count; i++)
        {
            _prefixBytes = _keys[0].AsSpan(0, _prefixBytes).CommonPrefixLength(_keys[i]);
        }

        _prefixHead = HeadOf(_keys[0].AsSpan(0, _prefixBytes));
        for (int i = 0; i < Count; i++)
        {
            _heads[i] = HeadOf(_keys[i].AsSpan(_prefixBytes));
        }
    }

    private bool HasPrefix(ReadOnlySpan<byte> key) => _prefixBytes > HeadBytes
        ? key.StartsWith(_keys[0].AsSpan(0, _prefixBytes))
        : key.Length >= _prefixBytes && HeadOf(key[.._prefixBytes]) == _prefixHead;

    // Padded with zeros, and then how many bytes there are, or eight if there are more. So a lower
    // head means lower bytes, and equal heads mean equal bytes unless there are more.
    private static ulong HeadOf(ReadOnlySpan<byte> bytes)
    {
        if (BinaryPrimitives.TryReadUInt64BigEndian(bytes, out ulong head))
        {
            return (head & ~0xFFUL) | sizeof(ulong);
        }

        for (int i = 0; i < bytes.Length; i++)
        {
            head |= (ulong)bytes[i] << (8 * (HeadBytes - i));
        }

        return head | (uint)bytes.Length;
    }
}

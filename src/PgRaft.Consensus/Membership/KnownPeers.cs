// Which data_dir every other node had when this one first met it. A node that comes back with
// another one is told so, and knows that it has forgotten what it voted for and acknowledged: a
// founder whose data_dir was emptied founds itself again by its settings.
//
// The first of a founding counts, whatever comes later: a node that was removed and added again has
// been told to join, and needs no reminder. What was known in another founding is dropped.
// Threading: any thread; saving takes turns, and blocks no other caller. Failure: a damaged file is
// refused by name.
//
// File "acquaintances": "PGRAFTAQ", i64 founding, for each node i32 id and 16 bytes of its
// data_dir's id, u32 CRC32C of all before it.
using System.Buffers.Binary;
using PgRaft.Consensus.Storage;

namespace PgRaft.Consensus.Membership;

/// <summary>The nodes that this one has met.</summary>
internal sealed class KnownPeers
{
    // Hellos come from any host that reaches the port.
    private const int MaxNodes = 1024;
    private const int FoundingOffset = 8;
    private const int FirstEntry = FoundingOffset + sizeof(long);
    private const int IdBytes = 16;
    private const int EntryBytes = sizeof(int) + IdBytes;
    private const int ChecksumBytes = sizeof(uint);
    private readonly Lock _gate = new();
    private readonly Lock _saving = new();
    private readonly IStorageIo _io;
    private readonly string _path;
    private readonly Dictionary<int, Guid> _met = [];
    private long _founding;

    private KnownPeers(IStorageIo io, string path)
    {
        _io = io;
        _path = path;
    }

    private static ReadOnlySpan<byte> Magic => "PGRAFTAQ"u8;

    /// <summary>Reads those of a data directory, if there are any.</summary>
    /// <exception cref="PgRaft.Core.PgraftException">The file is damaged.</exception>
    public static KnownPeers Open(IStorageIo io, string directory)
    {
        string path = Path.Combine(directory, "acquaintances");
        var opened = new KnownPeers(io, path);
        if (io.Exists(path))
        {
            int most = FirstEntry + (MaxNodes * EntryBytes) + ChecksumBytes;
            opened.Decode(AtomicFile.Read(io, path, most));
        }

        return opened;
    }

    /// <summary>Id of the data_dir that a node had when it was first met in a founding; empty = it
    /// never was.</summary>
    public Guid DataDirOf(int nodeId, long incarnation)
    {
        lock (_gate)
        {
            return incarnation == _founding ? _met.GetValueOrDefault(nodeId) : Guid.Empty;
        }
    }

    /// <summary>A node has said which data_dir it has.</summary>
    /// <param name="nodeId">The node's id.</param>
    /// <param name="dataDir">Id of its data_dir; empty = it did not say.</param>
    /// <param name="incarnation">Of this node; 0 = none, and then it registers no peer.</param>
    /// <returns>Whether it was met for the first time, which must be saved.</returns>
    public bool Register(int nodeId, Guid dataDir, long incarnation)
    {
        if (incarnation == 0 || dataDir == Guid.Empty)
        {
            return false;
        }

        lock (_gate)
        {
            if (incarnation != _founding)
            {
                _met.Clear();
                _founding = incarnation;
            }

            return _met.Count < MaxNodes && _met.TryAdd(nodeId, dataDir);
        }
    }

    /// <summary>Makes all of them durable.</summary>
    /// <exception cref="PgRaft.Core.PgraftException">They are not.</exception>
    public void Save()
    {
        lock (_saving)
        {
            AtomicFile.Write(_io, _path, Encode());
        }
    }

    private byte[] Encode()
    {
        lock (_gate)
        {
            byte[] content = new byte[FirstEntry + (_met.Count * EntryBytes) + ChecksumBytes];
            Magic.CopyTo(content);
            BinaryPrimitives.WriteInt64LittleEndian(content.AsSpan(FoundingOffset), _founding);
            int at = FirstEntry;
            foreach (var (nodeId, dataDir) in _met)
            {
                BinaryPrimitives.WriteInt32LittleEndian(content.AsSpan(at), nodeId);
                dataDir.TryWriteBytes(content.AsSpan(at + sizeof(int)));
                at += EntryBytes;
            }

            BinaryPrimitives.WriteUInt32LittleEndian(
                content.AsSpan(at), Crc32C.Of(content.AsSpan(0, at)));
            return content;
        }
    }

    private void Decode(ReadOnlySpan<byte> content)
    {
        int end = content.Length - ChecksumBytes;
        if (end < FirstEntry || (end - FirstEntry) % EntryBytes != 0 || !content.StartsWith(Magic)
            || BinaryPrimitives.ReadUInt32LittleEndian(content[end..]) != Crc32C.Of(content[..end]))
        {
            throw StorageErrors.Damaged(_path, 0, "its checksum does not match");
        }

        _founding = BinaryPrimitives.ReadInt64LittleEndian(content[FoundingOffset..]);
        for (int at = FirstEntry; at < end; at += EntryBytes)
        {
            int nodeId = BinaryPrimitives.ReadInt32LittleEndian(content[at..]);
            _met[nodeId] = new Guid(content.Slice(at + sizeof(int), IdBytes));
        }
    }
}

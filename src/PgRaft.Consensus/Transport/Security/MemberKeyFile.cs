// What a member must not forget about the member key: whether it requires it, and the key itself,
// so that it stays a member when its database is lost or replaced.
// Threading: immutable; one writer of the file. Failure: a damaged file is refused by name, never
// taken for none: that would open the port.
//
// File "member_key": "PGRAFTMK", u8 1 = required, the key (32 bytes, or none), u32 CRC32C of all
// before it.
using System.Buffers.Binary;
using PgRaft.Consensus.Storage;

namespace PgRaft.Consensus.Transport.Security;

/// <summary>The content of the file.</summary>
/// <param name="IsRequired">Whether peers that do not prove the key are refused.</param>
/// <param name="Key">The key; empty = it has never been required.</param>
internal sealed record MemberKeyFile(bool IsRequired, byte[] Key)
{
    public const string Name = "member_key";
    private const int KeyOffset = 9;
    private const int ChecksumBytes = sizeof(uint);

    private static ReadOnlySpan<byte> Magic => "PGRAFTMK"u8;

    /// <summary>That of a data directory; null = there is none.</summary>
    /// <exception cref="PgRaft.Core.PgraftException">The file is damaged.</exception>
    public static MemberKeyFile? Read(IStorageIo io, string directory)
    {
        string path = Path.Combine(directory, Name);
        if (!io.Exists(path))
        {
            return null;
        }

        byte[] content = AtomicFile.Read(io, path, KeyOffset + Hmac.Bytes + ChecksumBytes);
        int end = content.Length - ChecksumBytes;
        if (end is not (KeyOffset or KeyOffset + Hmac.Bytes) || !content.AsSpan().StartsWith(Magic)
            || Crc32C.Of(content.AsSpan(0, end))
                != BinaryPrimitives.ReadUInt32LittleEndian(content.AsSpan(end)))
        {
            throw StorageErrors.Damaged(path, 0, "its checksum does not match");
        }

        return new MemberKeyFile(content[Magic.Length] != 0, content[KeyOffset..end]);
    }

    /// <summary>Makes it durable.</summary>
    public void Write(IStorageIo io, string directory)
    {
        byte[] content = [.. Magic, IsRequired ? (byte)1 : (byte)0, .. Key, 0, 0, 0, 0];
        BinaryPrimitives.WriteUInt32LittleEndian(
            content.AsSpan(^ChecksumBytes), Crc32C.Of(content.AsSpan(..^ChecksumBytes)));
        AtomicFile.Write(io, Path.Combine(directory, Name), content);
    }
}

// Changes pg_control of a stopped server, as no program of PostgreSQL does. Its layout differs
// between versions, so what is to be changed is found by its value, and the checksum by being one.
using System.Buffers.Binary;
using System.Globalization;
using System.Numerics;
using System.Text.RegularExpressions;

namespace PgRaft.Harness;

internal static class ControlFile
{
    /// <summary>From now on a standby's data needs so much more WAL than it has, as that of a
    /// server that was rewound while its source had it in memory only.</summary>
    /// <param name="standby">A stopped one.</param>
    /// <param name="bytes">Of WAL.</param>
    /// <param name="isBackup">As after the first start of a rewind or a copy.</param>
    public static async Task NeedMoreWalAsync(TestServer standby, int bytes, bool isBackup = false)
    {
        string said = await Command.RunPostgresAsync("pg_controldata", standby.DataDirectory);
        ulong needed = LsnOf(Regex.Match(said, "Minimum recovery ending location: +(.+)"));
        Assert(needed != 0, said);
        string path = Path.Combine(standby.DataDirectory, "global", "pg_control");
        byte[] content = await File.ReadAllBytesAsync(path);
        int checksum = ChecksumOf(content);

        byte[] value = new byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64LittleEndian(value, needed);
        int place = content.AsSpan(0, checksum).LastIndexOf(value);
        Assert(place > 0, said);
        BinaryPrimitives.WriteUInt64LittleEndian(
            content.AsSpan(place), needed + (ulong)bytes);
        if (isBackup)
        {
            // After the recovery point and its timeline: where the backup starts, and ends.
            BinaryPrimitives.WriteUInt64LittleEndian(content.AsSpan(place + 16), needed);
            BinaryPrimitives.WriteUInt64LittleEndian(
                content.AsSpan(place + 24), needed + (ulong)bytes);
        }

        BinaryPrimitives.WriteUInt32LittleEndian(
            content.AsSpan(checksum), Crc32C(content.AsSpan(0, checksum)));
        await File.WriteAllBytesAsync(path, content);
    }

    private static ulong LsnOf(Match match)
    {
        string[] halves = match.Groups[1].Value.Trim().Split('/');
        return (ulong.Parse(halves[0], NumberStyles.HexNumber, CultureInfo.InvariantCulture) << 32)
            | ulong.Parse(halves[1], NumberStyles.HexNumber, CultureInfo.InvariantCulture);
    }

    // It is the last of the file's values, and covers all before it.
    private static int ChecksumOf(ReadOnlySpan<byte> content)
    {
        for (int i = sizeof(ulong); i < content.Length - sizeof(uint); i += sizeof(uint))
        {
            uint value = BinaryPrimitives.ReadUInt32LittleEndian(content[i..]);
            if (value != 0 && value == Crc32C(content[..i]))
            {
                return i;
            }
        }

        throw new InvalidDataException("pg_control has no checksum");
    }

    private static uint Crc32C(ReadOnlySpan<byte> bytes)
    {
        uint crc = uint.MaxValue;
        foreach (byte value in bytes)
        {
            crc = BitOperations.Crc32C(crc, value);
        }

        return ~crc;
    }

    private static void Assert(bool isFound, string said)
    {
        if (!isFound)
        {
            throw new InvalidDataException($"no recovery point was found:\n{said}");
        }
    }
}

// A file in data_dir that the shim or a shell reads: a number and a position of WAL on each line.
// Threading: one writer, which may wait for the disk. Failure: PgraftException.
using System.Globalization;
using System.Text;

using PgRaft.Consensus.Storage;

namespace PgRaft.Server.Database;

internal static class PositionsFile
{
    /// <summary>Does nothing if the file has these lines already.</summary>
    public static void Write(
        string path, IEnumerable<(long Number, ulong Lsn)> lines, bool mayHaveMore = false)
    {
        byte[] text = Encoding.ASCII.GetBytes(string.Concat(lines.Select(line => string.Create(
            CultureInfo.InvariantCulture,
            $"{line.Number} {line.Lsn >> 32:X}/{(uint)line.Lsn:X}\n"))));
        var known = DurableFile.Read(path).AsSpan();
        if (!(mayHaveMore ? known.StartsWith(text) : known.SequenceEqual(text)))
        {
            DurableFile.Write(path, text);
        }
    }
}

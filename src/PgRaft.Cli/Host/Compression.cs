// Unpacks a file of pgBackRest's repository. pgBackRest does that only for a data directory, and
// there is none before a restore. The libraries are those that its own package depends on.
// Threading: no state. Failure: CommandException if a library is missing.
using System.IO.Compression;
using System.Runtime.InteropServices;

namespace PgRaft.Cli.Host;

internal static class Compression
{
    private const string Lz4 = "liblz4.so.1";
    private const uint Lz4Version = 100;

    /// <summary>Returns null unless the content has exactly that size.</summary>
    /// <param name="packed">The file.</param>
    /// <param name="extension">The end of its name, such as ".lz4".</param>
    /// <param name="size">The expected number of bytes.</param>
    public static byte[]? Unpack(byte[] packed, string extension, int size)
    {
        byte[] plain = extension is "" ? packed : new byte[size];
        int room = size;
        try
        {
            bool isWhole = extension switch
            {
                ".gz" => UnpackGzip(packed, plain),
                ".lz4" => UnpackLz4(packed, plain),
                ".zst" => ZSTD_decompress(plain, size, packed, packed.Length) == size,
                ".bz2" => BZ2_bzBuffToBuffDecompress(plain, ref room, packed, packed.Length, 0, 0)
                    == 0 && room == size,
                _ => extension is "" && packed.Length == size,
            };
            return isWhole ? plain : null;
        }
        catch (InvalidDataException)
        {
            return null;
        }
        catch (DllNotFoundException)
        {
            throw new CommandException(
                ExitCode.Failed, $"this host lacks the library that unpacks {extension} files",
                "Install the system's package of it, such as liblz4-1 or libzstd1.");
        }
    }

    private static bool UnpackGzip(byte[] packed, byte[] plain)
    {
        using var stream = new GZipStream(new MemoryStream(packed), CompressionMode.Decompress);
        return stream.ReadAtLeast(plain, plain.Length, throwOnEndOfStream: false) == plain.Length
            && stream.ReadByte() < 0;
    }

    private static bool UnpackLz4(byte[] packed, byte[] plain)
    {
        (nint written, nint read) = (plain.Length, packed.Length);
        bool isWhole = LZ4F_createDecompressionContext(out nint context, Lz4Version) == 0
            && LZ4F_decompress(context, plain, ref written, packed, ref read, 0) == 0;
        _ = LZ4F_freeDecompressionContext(context);
        return isWhole && written == plain.Length;
    }

    [DllImport(Lz4)]
    private static extern nint LZ4F_createDecompressionContext(out nint context, uint version);

    [DllImport(Lz4)]
    private static extern nint LZ4F_freeDecompressionContext(nint context);

    [DllImport(Lz4)]
    private static extern nint LZ4F_decompress(
        nint context, [Out] byte[] to, ref nint toBytes, byte[] from, ref nint bytes, nint options);

    [DllImport("libzstd.so.1")]
    private static extern nint ZSTD_decompress([Out] byte[] to, nint room, byte[] from, nint bytes);

    [DllImport("libbz2.so.1")]
    private static extern int BZ2_bzBuffToBuffDecompress(
        [Out] byte[] to, ref int toBytes, byte[] from, int bytes, int isSmall, int verbosity);
}

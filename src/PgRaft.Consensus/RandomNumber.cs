// Random numbers for ids, from the kernel's generator.
//
// Why it is hard: RandomNumberGenerator needs OpenSSL, and where that is not installed the runtime
// ends the process. Ours is a child of PostgreSQL's postmaster, which then restarts every backend,
// again and again. Guid.NewGuid() asks the kernel.
// Threading: any thread. Failure: none is expected.
namespace PgRaft.Consensus;

/// <summary>Random numbers that need no cryptographic library.</summary>
public static class RandomNumber
{
    /// <summary>64 random bits, unique in practice and not to be guessed.</summary>
    public static ulong Next()
    {
        // Of its two halves, no bit is fixed in both.
        byte[] bytes = Guid.NewGuid().ToByteArray();
        return BitConverter.ToUInt64(bytes) ^ BitConverter.ToUInt64(bytes, sizeof(ulong));
    }

    /// <summary>So many random bytes, as <see cref="Next"/> makes them.</summary>
    internal static byte[] Bytes(int count) =>
        [.. Enumerable.Range(0, count).Chunk(sizeof(ulong))
            .SelectMany(chunk => BitConverter.GetBytes(Next()).Take(chunk.Length))];
}

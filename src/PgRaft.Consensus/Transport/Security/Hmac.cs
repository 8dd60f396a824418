// HMAC-SHA256 (RFC 2104, FIPS 180-4), for the proofs that members give each other.
//
// Why not the runtime's: that needs OpenSSL, and ends the process where there is none. Members
// authenticate each other on every machine. The tests compare the two.
// Threading: no state. Failure: none.
using System.Buffers.Binary;
using System.Numerics;

namespace PgRaft.Consensus.Transport.Security;

/// <summary>A keyed hash that needs no cryptographic library.</summary>
internal static class Hmac
{
    /// <summary>Length of a result.</summary>
    public const int Bytes = 32;

    private const int BlockBytes = 64;
    private const int Rounds = 64;

    private static ReadOnlySpan<uint> InitialState =>
    [
        0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab,
        0x5be0cd19,
    ];

    private static ReadOnlySpan<uint> RoundConstants =>
    [
        0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4,
        0xab1c5ed5, 0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe,
        0x9bdc06a7, 0xc19bf174, 0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f,
        0x4a7484aa, 0x5cb0a9dc, 0x76f988da, 0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7,
        0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967, 0x27b70a85, 0x2e1b2138, 0x4d2c6dfc,
        0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85, 0xa2bfe8a1, 0xa81a664b,
        0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070, 0x19a4c116,
        0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
        0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7,
        0xc67178f2,
    ];

    /// <summary>The code of a message under a key of any length.</summary>
    public static byte[] Of(ReadOnlySpan<byte> key, ReadOnlySpan<byte> message)
    {
        byte[] block = new byte[BlockBytes];
        (key.Length > BlockBytes ? Sha256(key) : key).CopyTo(block);
        byte[] inner = Sha256([.. block.Select(b => (byte)(b ^ 0x36)), .. message]);
        return Sha256([.. block.Select(b => (byte)(b ^ 0x5c)), .. inner]);
    }

    /// <summary>Compares two codes in a time that does not tell where they differ.</summary>
    public static bool AreEqual(ReadOnlySpan<byte> one, ReadOnlySpan<byte> other) =>
        System.Security.Cryptography.CryptographicOperations.FixedTimeEquals(one, other);

    private static byte[] Sha256(ReadOnlySpan<byte> message)
    {
        int blocks = ((message.Length + sizeof(ulong)) / BlockBytes) + 1;
        byte[] padded = new byte[blocks * BlockBytes];
        message.CopyTo(padded);
        padded[message.Length] = 0x80;
        BinaryPrimitives.WriteUInt64BigEndian(
            padded.AsSpan(^sizeof(ulong)), (ulong)message.Length * 8);
        uint[] state = [.. InitialState];
        for (int at = 0; at < padded.Length; at += BlockBytes)
        {
            Compress(state, ScheduleOf(padded.AsSpan(at, BlockBytes)));
        }

        byte[] hash = new byte[Bytes];
        for (int i = 0; i < state.Length; i++)
        {
            BinaryPrimitives.WriteUInt32BigEndian(hash.AsSpan(i * sizeof(uint)), state[i]);
        }

        return hash;
    }

    private static uint[] ScheduleOf(ReadOnlySpan<byte> block)
    {
        uint[] w = new uint[Rounds];
        for (int t = 0; t < Rounds; t++)
        {
            w[t] = t < BlockBytes / sizeof(uint)
                ? BinaryPrimitives.ReadUInt32BigEndian(block[(t * sizeof(uint))..])
                : w[t - 16] + (Mix(w[t - 15], 7, 18) ^ (w[t - 15] >> 3))
                    + w[t - 7] + (Mix(w[t - 2], 17, 19) ^ (w[t - 2] >> 10));
        }

        return w;
    }

    private static void Compress(uint[] state, uint[] schedule)
    {
        var (a, b, c, d) = (state[0], state[1], state[2], state[3]);
        var (e, f, g, h) = (state[4], state[5], state[6], state[7]);
        for (int t = 0; t < Rounds; t++)
        {
            uint first = h + (Mix(e, 6, 11) ^ BitOperations.RotateRight(e, 25))
                + ((e & f) ^ (~e & g)) + RoundConstants[t] + schedule[t];
            uint second = (Mix(a, 2, 13) ^ BitOperations.RotateRight(a, 22))
                + ((a & b) ^ (a & c) ^ (b & c));
            (h, g, f, e, d, c, b, a) = (g, f, e, d + first, c, b, a, first + second);
        }

        ReadOnlySpan<uint> added = [a, b, c, d, e, f, g, h];
        for (int i = 0; i < state.Length; i++)
        {
            state[i] += added[i];
        }
    }

    private static uint Mix(uint word, int one, int other) =>
        BitOperations.RotateRight(word, one) ^ BitOperations.RotateRight(word, other);
}

// Proof that both ends of a connection know the cluster's secret, before either says anything else.
// The secret itself is never sent: each end answers the other's random challenge.
//
//   caller   magic (8) | its challenge (32)
//   called   its challenge (32) | proof of "pgraft called" (32)
//   caller   proof of "pgraft caller" (32)
//
//   proof    HMAC-SHA256(secret, word | called node's id (4) | caller's | called's challenge)
//
// Why it is hard: neither end may help the other to a proof. The words for the two ends differ, so
// that what one has said is of no use when sent back to it. The proof names the called node: an
// attacker that has got the address of a dead member could otherwise pass everything on to a live
// one.
//
// The same secret may be saved with other line ends or in UTF-16 (SavedText), so members compare
// its text. Releases up to 1.3 do so only for a caller that marks its challenge, whose last 8 bytes
// then follow from the others.
//
// It says who may connect. Against an attacker that can alter the traffic, only TLS helps.
// Threading: immutable. Failure: a peer that cannot prove it is refused, with a reason for the log.
using System.Buffers.Binary;
using System.Text;
using PgRaft.Consensus.Storage;
using PgRaft.Core;

namespace PgRaft.Consensus.Transport.Security;

/// <summary>The secret that only the members of a cluster share.</summary>
internal sealed class ClusterSecret
{
    /// <summary>Fewer bytes could be guessed from one connection that was listened to.</summary>
    public const int LeastBytes = 16;

    private const int MostBytes = 4096;

    // Two bytes for each, and as many again for blank lines at the end.
    private const int MostFileBytes = 4 * MostBytes;
    private const int ChallengeBytes = 32;
    private const int MarkBytes = 8;
    private const int ProofBytes = Hmac.Bytes;
    private static readonly byte[] Magic = Encoding.ASCII.GetBytes("PGRAFTAU");
    private static readonly byte[] Caller = Encoding.ASCII.GetBytes("pgraft caller");
    private static readonly byte[] Called = Encoding.ASCII.GetBytes("pgraft called");
    private static readonly byte[] Mark = Encoding.ASCII.GetBytes("pgraft compares text");
    private readonly byte[] _text;

    // All that a node which is called may prove.
    private readonly byte[][] _known;

    private ClusterSecret(byte[] text, ClusterSecret[] others)
    {
        _text = text;
        _known = [text, .. others.SelectMany(other => other._known)];
    }

    /// <summary>Reads the secret: all of the file but white space at its end, however it was saved.
    /// While it is being replaced there are two more files (<see cref="SecretFile"/>).</summary>
    /// <exception cref="PgraftException"><see cref="StatusCode.IoError"/>: it cannot be read.
    /// <see cref="StatusCode.BadArgument"/>: too short or too long.</exception>
    public static ClusterSecret Load(string path) => Load(
        path,
        [
            .. ((string[])[path + SecretSuffix.Old, path + SecretSuffix.New])
                .Where(DurableFile.Exists).Select(other => Load(other, []))
        ]);

    /// <summary>Whether the two admit the same callers.</summary>
    public bool IsSameAs(ClusterSecret other) => _text.AsSpan().SequenceEqual(other._text);

    private static ClusterSecret Load(string path, ClusterSecret[] others)
    {
        byte[] bytes;
        try
        {
            using var file = File.OpenRead(path);
            bytes = new byte[MostFileBytes + 1];
            bytes = bytes[..file.ReadAtLeast(bytes, bytes.Length, throwOnEndOfStream: false)];
        }
        catch (Exception e) when (StorageErrors.IsExpected(e))
        {
            throw StorageErrors.FromException(e, "read the cluster secret", path);
        }

        byte[] plain = bytes.AsSpan().TrimEnd(" \t\r\n"u8).ToArray();
        byte[] text = SavedText.Read(bytes);
        if (plain.Length < LeastBytes || text.Length > MostBytes || bytes.Length > MostFileBytes)
        {
            throw new PgraftException(
                StatusCode.BadArgument,
                $"the cluster secret in \"{path}\" has {text.Length} bytes",
                $"It must have {LeastBytes} to {MostBytes}.",
                "Make one with \"openssl rand -hex 32\", the same on all members.");
        }

        // What is too short as text may be a secret as bytes, and has been one.
        return new ClusterSecret(text.Length < LeastBytes ? plain : text, others);
    }

    /// <summary>Proves it to the node that was called, which has to prove it first.</summary>
    /// <param name="stream">The connection.</param>
    /// <param name="calledId">The node that this one means to reach.</param>
    /// <param name="token">Ends the waiting.</param>
    /// <exception cref="PeerRefusedException">It did not.</exception>
    /// <exception cref="IOException">The connection broke.</exception>
    public async Task ProveAsCallerAsync(
        Stream stream, int calledId, CancellationToken token)
    {
        byte[] both = new byte[2 * ChallengeBytes];
        NewMarkedChallenge(both.AsSpan(0, ChallengeBytes));
        await stream.WriteAsync((byte[])[.. Magic, .. both[..ChallengeBytes]], token)
            .ConfigureAwait(false);
        byte[] answer = new byte[ChallengeBytes + ProofBytes];
        int got = await stream.ReadAtLeastAsync(answer, answer.Length, false, token)
            .ConfigureAwait(false);
        if (got < answer.Length)
        {
            throw new PeerRefusedException(
                "it does not prove that it knows the cluster secret; "
                + "is pgraft.auth_enabled on there? Is the port its pgraft.port, not PostgreSQL's?",
                isForVersion: false);
        }

        answer.AsSpan(0, ChallengeBytes).CopyTo(both.AsSpan(ChallengeBytes));
        byte[] secret = _known.FirstOrDefault(
            known => IsProof(known, Called, calledId, both, answer.AsSpan(ChallengeBytes)))
            ?? throw new PeerRefusedException(
                "it has another cluster secret, or another node_id", isForVersion: false);
        await stream.WriteAsync(ProofOf(secret, Caller, calledId, both), token)
            .ConfigureAwait(false);
    }

    /// <summary>Proves it to a node that called, and demands the same of it.</summary>
    /// <param name="stream">The connection.</param>
    /// <param name="ownId">This node's id.</param>
    /// <param name="token">Ends the waiting.</param>
    /// <exception cref="InvalidDataException">It did not, with the reason.</exception>
    /// <exception cref="IOException">The connection broke.</exception>
    public async Task ProveAsCalledAsync(Stream stream, int ownId, CancellationToken token)
    {
        byte[] first = new byte[Magic.Length + ChallengeBytes];
        int got = await stream.ReadAtLeastAsync(first, first.Length, false, token)
            .ConfigureAwait(false);
        if (got == 0)
        {
            throw new EndOfStreamException("It closed the connection without an answer.");
        }

        if (got < first.Length || !first.AsSpan().StartsWith(Magic))
        {
            await RefuseAsync(stream, token).ConfigureAwait(false);
            throw new InvalidDataException(
                "It does not begin with a proof that it knows the cluster secret.");
        }

        byte[] both = [.. first[Magic.Length..], .. RandomNumber.Bytes(ChallengeBytes)];
        await stream.WriteAsync(
            (byte[])[.. both[ChallengeBytes..], .. ProofOf(_text, Called, ownId, both)], token)
            .ConfigureAwait(false);
        byte[] proof = new byte[ProofBytes];
        got = await stream.ReadAtLeastAsync(proof, proof.Length, false, token)
            .ConfigureAwait(false);
        if (got < proof.Length || !IsProof(_text, Caller, ownId, both, proof))
        {
            throw new InvalidDataException(
                "It has another cluster secret, or none, or expects another node at this address.");
        }
    }

    // In words that a member understands which was not told to authenticate. Closed before all of
    // its hello is read, the connection would take them back.
    private static async Task RefuseAsync(Stream stream, CancellationToken token)
    {
        var refusal = new FrameWriter().Byte(1)
            .Text("it requires proof of the cluster secret; is pgraft.auth_enabled on here?")
            .Finish(MessageType.Hello, 0);
        await stream.WriteAsync(refusal, token).ConfigureAwait(false);
        byte[] rest = new byte[Hello.MaxBytes];
        await stream.ReadAtLeastAsync(rest, rest.Length, false, token).ConfigureAwait(false);
    }

    private static void NewMarkedChallenge(Span<byte> challenge)
    {
        RandomNumber.Bytes(ChallengeBytes - MarkBytes).CopyTo(challenge);
        Hmac.Of(Mark, challenge[..^MarkBytes]).AsSpan(0, MarkBytes).CopyTo(challenge[^MarkBytes..]);
    }

    private static byte[] ProofOf(byte[] secret, byte[] word, int calledId, byte[] challenges)
    {
        byte[] called = new byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(called, calledId);
        return Hmac.Of(secret, [.. word, .. called, .. challenges]);
    }

    private static bool IsProof(
        byte[] secret, byte[] word, int calledId, byte[] challenges, ReadOnlySpan<byte> proof) =>
        Hmac.AreEqual(ProofOf(secret, word, calledId, challenges), proof);
}

// The proof of the member key, between a caller's hello and the answer to it.
//
//   caller   its hello, which ends with a challenge
//   called   u8 2 | bytes challenge | u8 requires | bytes a proof for each of its keys
//   caller   u8 requires | bytes proof, empty if no key is the same
//
//   proof    HMAC-SHA256(key, word | u8 requires | i32 called's id | bytes called's challenge
//                        | i32 caller's id | bytes caller's challenge)
//
// Why it is hard: a node that uses the cluster's secret or TLS offers no key. It passes over the
// challenge and sends none, so the exchange takes place only if both ends offer it.
// As in ClusterSecret, the words for the two ends differ, and a proof names the nodes that it is
// between.
// Threading: no state. Failure: that a peer proves nothing is a result, which MemberKey judges.
namespace PgRaft.Consensus.Transport.Security;

/// <summary>What a peer has proved.</summary>
/// <param name="Key">The key that it knows; null = none of this node's.</param>
/// <param name="IsRequired">Whether it says that it requires that key of all members.</param>
internal readonly record struct KeyProof(byte[]? Key, bool IsRequired);

/// <summary>The two ends of the exchange.</summary>
internal static class KeyExchange
{
    /// <summary>Length of a challenge.</summary>
    public const int ChallengeBytes = 32;

    private const byte ChallengeTag = 2;

    private static ReadOnlySpan<byte> Caller => "pgraft key caller"u8;

    private static ReadOnlySpan<byte> Called => "pgraft key called"u8;

    /// <summary>Whether the first answer to a hello begins the exchange.</summary>
    public static bool BeginsWith(Frame answer) => answer.Body.Span is [ChallengeTag, ..];

    /// <summary>Checks the called node's proofs, and gives one in return.</summary>
    /// <exception cref="InvalidDataException">The frame is cut short.</exception>
    public static async Task<KeyProof> AsCallerAsync(
        MemberKey key, Hello mine, Frame challenged, FrameStream frames, CancellationToken token)
    {
        var reader = new BodyReader(challenged.Body[1..]);
        byte[] subject = SubjectOf(mine.TargetId, reader.Bytes().Span, mine);
        byte theirs = reader.Byte();
        byte[][] proofs = [.. reader.Bytes().ToArray().Chunk(Hmac.Bytes)];
        byte[]? common = key.Keys.FirstOrDefault(
            k => proofs.Any(p => Hmac.AreEqual(p, ProofOf(k, Called, theirs, subject))));
        byte own = key.IsSettled ? (byte)1 : (byte)0;
        var answer = new FrameWriter().Byte(own)
            .Bytes(common is null ? [] : ProofOf(common, Caller, own, subject));
        await frames.WriteAsync(answer.Finish(MessageType.Hello, 0), token).ConfigureAwait(false);
        return new KeyProof(common, common is not null && theirs != 0);
    }

    /// <summary>Proves this node's keys to a caller that has sent a challenge, and checks its
    /// proof.</summary>
    /// <exception cref="InvalidDataException">Its frame is none of this exchange.</exception>
    /// <exception cref="IOException">The connection broke.</exception>
    public static async Task<KeyProof> AsCalledAsync(
        MemberKey key, int ownId, Hello theirs, FrameStream frames, CancellationToken token)
    {
        byte[] challenge = RandomNumber.Bytes(ChallengeBytes);
        byte[] subject = SubjectOf(ownId, challenge, theirs);
        byte own = key.IsSettled ? (byte)1 : (byte)0;
        var keys = key.Keys;
        var first = new FrameWriter().Byte(ChallengeTag).Bytes(challenge).Byte(own)
            .Bytes([.. keys.SelectMany(k => ProofOf(k, Called, own, subject))]);
        await frames.WriteAsync(first.Finish(MessageType.Hello, 0), token).ConfigureAwait(false);
        var answer = await frames.ReadAsync(Hello.MaxBytes, token).ConfigureAwait(false)
            ?? throw new EndOfStreamException("It closed the connection without an answer.");
        var reader = new BodyReader(answer.Body);
        byte requires = reader.Byte();
        var proof = reader.Bytes();
        byte[]? common = keys.FirstOrDefault(
            k => Hmac.AreEqual(proof.Span, ProofOf(k, Caller, requires, subject)));
        return new KeyProof(common, common is not null && requires != 0);
    }

    private static byte[] SubjectOf(int calledId, ReadOnlySpan<byte> challenge, Hello hello)
    {
        var writer = new FrameWriter().Int32(calledId).Bytes(challenge)
            .Int32(hello.NodeId).Bytes(hello.Challenge.Span);
        return writer.Frame[FrameWriter.HeaderBytes..].ToArray();
    }

    private static byte[] ProofOf(
        byte[] key, ReadOnlySpan<byte> word, byte requires, byte[] subject) =>
        Hmac.Of(key, [.. word, requires, .. subject]);
}

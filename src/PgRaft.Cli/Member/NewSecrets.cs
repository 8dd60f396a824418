// What one rotation replaces the cluster's secrets with, and how far a host has come. Each host
// keeps this until it has finished, so any of them can continue the rotation.
// Threading: immutable. Failure: none.
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Serialization;

namespace PgRaft.Cli.Member;

/// <summary>No host enters a stage before all servers have reached the one before. So any two of
/// them accept each other at all times. pgraft.enroll() knows these names.</summary>
internal enum RotationStage
{
    /// <summary>Only the host on which the command runs has the new secrets, and another rotation
    /// may still replace them.</summary>
    Drafted,

    /// <summary>The host also accepts the new secret and the new authority. It logs in with
    /// whichever password the primary takes.</summary>
    Prepared,

    /// <summary>All servers have replayed the new password, and the host logs in with it.</summary>
    HasPassword,

    /// <summary>No server has a session that logged in with the old password, or an old token. From
    /// here on the holder of a token may be given the new secrets.</summary>
    Closed,

    /// <summary>The host requires the new secret, and shows a certificate of the new
    /// authority.</summary>
    Switched,

    /// <summary>The host has forgotten the old secret and the old authority.</summary>
    Finished,
}

/// <param name="Secret">The new secret, as the text of its file.</param>
/// <param name="Password">The new password of the replication role.</param>
/// <param name="Verifier">What PostgreSQL stores for that password.</param>
/// <param name="OldPassword">The old password, which a server accepts until it has replayed the
/// change.</param>
/// <param name="OldMark">The mark of the old secret for hosts of release 1.3 (PlanKeys.cs).</param>
/// <param name="Authority">The new authority's certificate, or null if the authority is not
/// replaced.</param>
/// <param name="AuthorityKey">The new authority's private key.</param>
/// <param name="Stage">The stage that a host has reached or, in a request, is to reach.</param>
/// <param name="Witnesses">The node ids of the witnesses that have switched to the new
/// secrets.</param>
internal sealed record NewSecrets(
    string Secret, string Password, string Verifier, string OldPassword, string OldMark,
    string? Authority, string? AuthorityKey, RotationStage Stage, int[] Witnesses)
{
    /// <summary>Identifies the rotation without revealing its secrets.</summary>
    public string Id => IdOf(Secret);

    public static string IdOf(string secret) => Convert.ToHexStringLower(
        HMACSHA256.HashData(Encoding.UTF8.GetBytes(secret), "rotation"u8));

    public static NewSecrets Create(ReplicationLogin old, string oldMark, bool replacesAuthority)
    {
        using var key = replacesAuthority ? ECDsa.Create(ECCurve.NamedCurves.nistP256) : null;
        string password = JoinToken.NewPassword();
        return new(
            JoinToken.NewPassword() + "\n", password, ReplicationLogin.VerifierOf(password),
            old.Password, oldMark, key is null ? null : Secrets.AuthorityOf(key),
            key is null ? null : key.ExportPkcs8PrivateKeyPem() + "\n", RotationStage.Drafted, []);
    }
}

/// <summary>What a server answers to pgraft.rotate(). The answer contains no secret.</summary>
/// <param name="Key">The public key for Envelope.</param>
/// <param name="SecretId">The id of the secret that the server requires.</param>
/// <param name="RotationId">The id of the rotation that the server has not finished, or null if
/// there is none.</param>
/// <param name="Stage">The stage that the server has reached in that rotation.</param>
/// <param name="Witnesses">See <see cref="NewSecrets.Witnesses"/>.</param>
/// <param name="Problem">Why the last request failed, or null if it did not.</param>
internal sealed record RotationState(
    string Key, string SecretId, string? RotationId, RotationStage Stage, int[] Witnesses,
    string? Problem)
{
    public RotationStage StageIn(NewSecrets secrets) =>
        RotationId == secrets.Id ? Stage
        : SecretId == secrets.Id ? RotationStage.Finished
        : RotationStage.Drafted;
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, WriteIndented = true,
    UseStringEnumConverter = true, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, IgnoreReadOnlyProperties = true)]
[JsonSerializable(typeof(NewSecrets))]
[JsonSerializable(typeof(RotationState))]
internal sealed partial class RotationJson : JsonSerializerContext;

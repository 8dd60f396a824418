// What consensus is told, and tells, of the authentication of members by their common database.
// Threading: immutable. Failure: none.
namespace PgRaft.Consensus;

/// <summary>pgraft.authenticate_members.</summary>
public enum KeyMode
{
    /// <summary>As <see cref="On"/> in a managed cluster, unless release 1.1 has managed it.
    /// </summary>
    Auto = 0,

    /// <summary>The member key is required as soon as all members have proved it.</summary>
    On = 1,

    /// <summary>It is proved to others, and never required.</summary>
    Off = 2,
}

/// <summary>pgraft.previous_security: how the members authenticate that do not have this node's
/// secret or TLS yet.</summary>
public enum PreviousSecurity
{
    /// <summary>There are none; all members have the same settings.</summary>
    Off = 0,

    /// <summary>They have neither the secret nor TLS.</summary>
    MemberKey = 1,

    /// <summary>They have the secret, and no TLS.</summary>
    Secret = 2,

    /// <summary>They have TLS, and no secret.</summary>
    Tls = 3,
}

/// <summary>The database of this node, of which other members may have copies.</summary>
/// <param name="Nonce">Random bytes that only its physical copies have.</param>
/// <param name="MarkFile">A file that copies take along; there while the key is required.</param>
/// <param name="RecordName">Of a file that the node's data directory has once the database has
/// been managed.</param>
public sealed record SharedDatabase(ReadOnlyMemory<byte> Nonce, string MarkFile, string RecordName);

/// <summary>The node accepts any peer, although it manages a database or was told to authenticate.
/// </summary>
/// <param name="Awaited">The members that have not proved the key; none = the settings do not ask
/// for it.</param>
public sealed record OpenPort(IReadOnlyList<int> Awaited);

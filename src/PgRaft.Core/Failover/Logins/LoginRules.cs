// The login rules that all servers are to have, and how far one server has them.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <param name="Revision">How often they have changed.</param>
/// <param name="Hba">Lines of pg_hba.conf; empty = each server goes by its own files.</param>
/// <param name="Ident">Lines of pg_ident.conf.</param>
public sealed record LoginRules(long Revision, string Hba, string Ident)
{
    /// <summary>Of both texts in UTF-8. Each change of the primary writes them again.</summary>
    public const int MostBytes = 60 * 1024;

    /// <summary>The name of the first file, wherever a server has it.</summary>
    public const string HbaName = "pg_hba.conf";

    /// <summary>The name of the second file.</summary>
    public const string IdentName = "pg_ident.conf";

    /// <summary>Before the first change.</summary>
    public static readonly LoginRules None = new(0, "", "");

    /// <summary>Whether the cluster has rules.</summary>
    public bool IsShared => Hba.Length > 0;
}

/// <summary>What a server reports of its login rules.</summary>
/// <param name="Revision">Of the cluster's rules that it has compared its files with; -1 = it has
/// not compared them yet.</param>
/// <param name="Problem">Why its rules are not exactly the cluster's; null = they are.</param>
/// <param name="Files">While the cluster has no rules: those that the server has.</param>
public sealed record LoginState(long Revision, string? Problem = null, LoginHashes Files = default)
{
    /// <summary>A server with more rules reports none, because every report has them.</summary>
    public const int MostRules = 200;

    /// <summary>It could not take the cluster's rules, and keeps its former ones.</summary>
    public bool IsOutdated { get; init; }

    /// <summary>While the cluster has no rules: <see cref="LoginFile.HashesOfClients"/> of both
    /// files; null = they are not compared.</summary>
    public int[]? Rules { get; init; }

    /// <summary>What its settings give to clients.</summary>
    public TlsFeatures Tls { get; init; }

    /// <summary>What its rules for clients cannot do without.</summary>
    public TlsFeatures NeededTls { get; init; }
}

/// <summary>The parts of TLS that each host sets up for itself.</summary>
[Flags]
public enum TlsFeatures
{
    /// <summary>Clients get no TLS.</summary>
    None = 0,

    /// <summary>The setting ssl is on.</summary>
    Encryption = 1,

    /// <summary>The administrator has given it a certificate, which clients may verify.</summary>
    OwnCertificate = 2,

    /// <summary>It has authorities with which it verifies the certificates of clients.</summary>
    Authorities = 4,
}

/// <summary>The <see cref="LoginFile.Hash"/> of both files; 0 = none.</summary>
public readonly record struct LoginHashes(long Hba, long Ident);

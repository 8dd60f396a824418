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
public sealed record LoginState(long Revision, string? Problem = null, LoginHashes Files = default);

/// <summary>The <see cref="LoginFile.Hash"/> of both files; 0 = none.</summary>
public readonly record struct LoginHashes(long Hba, long Ident);

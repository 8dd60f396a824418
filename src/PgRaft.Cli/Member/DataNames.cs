// The names of the copies and of the old data that operations leave in and beside a data directory.
// Threading: constants. Failure: none.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

internal static class DataNames
{
    public const string PartialName = "pgraft.partial.";

    /// <summary>PostgreSQL's backups and rewinds skip names with this prefix. A copy has it while
    /// it is inside the data directory of a running server.</summary>
    public const string Unsaved = "pgsql_tmp.";

    public const string OldName = ".old.";

    // Nothing can be moved out of a mount point, so there the old data stays within.
    public const string OldWithin = $"pgraft{OldName}";

    /// <summary>Whether the paths in a journal are ones that an operation makes. That is checked
    /// because they get renamed and deleted.</summary>
    public static bool HasOwnPaths(LocalServer server, Progress progress)
    {
        static bool Fits(string? path, string start) => path is null
            || (path.StartsWith(start, StringComparison.Ordinal)
                && !path[start.Length..].Contains('/'));

        return Fits(progress.Copy, PartialName)
            && (Fits(progress.Old?.Aside, server.Data + OldName)
                || Fits(progress.Old?.Aside, $"{server.Data}/{OldWithin}"));
    }
}

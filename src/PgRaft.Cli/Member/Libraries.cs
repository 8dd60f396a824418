// Tells the user's preloaded libraries from pgraft.
// Threading: pure. Failure: none.
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Member;

internal static class Libraries
{
    public const string Setting = "shared_preload_libraries";

    /// <summary>Returns the entries of that setting as they are written, without pgraft.</summary>
    public static string[] OfUser(string? list) =>
    [
        .. (list ?? "").Split(',', StringSplitOptions.TrimEntries)
            .Where(name => name != "" && !ClusterSettings.ListsPgraft(name)),
    ];
}

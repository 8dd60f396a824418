// The releases the tests have: the previous one (build/stage-previous.sh), the staged one, the next
// one (build/stage-next.sh), and one after that, which has dropped the protocol of today.
//
// Threading: no state. Failure: a release that was not staged throws, with what to run.

namespace PgRaft.Upgrade.Tests;

internal static class Releases
{
    public const string PreviousVersion = "1.3";
    public const string NowVersion = "1.4";
    public const string NextVersion = "1.5";

    private static readonly Lazy<string> LazyNext = new(FindNext);

    /// <summary>The bin directory of the previous release; null = it was not staged.</summary>
    public static string? Previous => Find("PGRAFT_PREVIOUS_BINDIR", "stage-previous");

    /// <summary>The bin directory of the release in the tree.</summary>
    public static string Now => TestRun.BinDirectory;

    /// <summary>The bin directory of the next release.</summary>
    public static string Next => LazyNext.Value;

    /// <summary>A bin directory whose pg_ctl starts the next release without the protocol of the
    /// one in the tree.</summary>
    public static async Task<string> AfterNextAsync()
    {
        var directory = await TestRun.NewDirectoryAsync("after");
        var script = Path.Combine(directory, "pg_ctl");
        await File.WriteAllTextAsync(script, $"""
            #!/bin/sh
            export PGRAFT_TEST_OLDEST_PROTOCOL=3
            exec '{Path.Combine(Next, "pg_ctl")}' "$@"

            """);
        File.SetUnixFileMode(
            script,
            UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute
                | UnixFileMode.OtherRead | UnixFileMode.OtherExecute);
        return directory;
    }

    private static string FindNext() => Find("PGRAFT_NEXT_BINDIR", "stage-next")
        ?? throw new InvalidOperationException(
            "The next release is not staged: run build/stage-next.sh first.");

    private static string? Find(string variable, string folder)
    {
        var given = Environment.GetEnvironmentVariable(variable);
        if (!string.IsNullOrEmpty(given))
        {
            return given;
        }

        var stage = Path.Combine(TestRun.Top, "artifacts", folder);
        var server = Directory.Exists(stage)
            ? Directory.EnumerateFiles(stage, "initdb", SearchOption.AllDirectories)
                .FirstOrDefault()
            : null;
        return Path.GetDirectoryName(server);
    }
}

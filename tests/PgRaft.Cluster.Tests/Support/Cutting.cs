// Servers that are cut short by one of the libraries in this folder.
//
// Threading: no state. Failure: a library that does not compile throws.

namespace PgRaft.Cluster.Tests.Support;

internal static class Cutting
{
    /// <summary>Makes a directory with a pg_ctl that starts its server with a library.</summary>
    /// <param name="library">The name of its source, without the ending.</param>
    /// <param name="variables">What it reads from the environment, as the shell assigns it.</param>
    public static async Task<string> BinDirectoryAsync(string library, string variables)
    {
        string directory = await TestRun.NewDirectoryAsync("cut");
        string compiled =
            await PreloadedLibrary.CompileAsync($"PgRaft.Cluster.Tests/Support/{library}.c");
        await File.WriteAllTextAsync(
            $"{directory}/pg_ctl",
            $"""
            #!/bin/sh
            export {variables}
            LD_PRELOAD='{compiled}' exec '{TestRun.BinDirectory}/pg_ctl' "$@"

            """);
        await Command.RunAsync("chmod", "a+rx", $"{directory}/pg_ctl");
        return directory;
    }
}

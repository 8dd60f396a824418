// Builds a module of tests/abi, to be preloaded beside pgraft.
//
// Threading: no state. Failure: one that does not compile throws.

namespace PgRaft.Cluster.Tests.Support;

internal static class OtherExtension
{
    /// <summary>Returns the path of the library.</summary>
    public static async Task<string> BuildAsync(string name)
    {
        string directory = await TestRun.NewDirectoryAsync("extension");
        string library = Path.Combine(directory, $"{name}.so");
        string headers = await Command.RunAsync(
            Environment.GetEnvironmentVariable("PG_CONFIG") ?? "pg_config", "--includedir-server");

        // Headers that were configured on an older C library ask for it.
        File.Create(Path.Combine(directory, "xlocale.h")).Dispose();
        await Command.RunAsync(
            "gcc", "-shared", "-fPIC", "-I", headers.Trim(), "-idirafter", directory,
            "-iquote", Path.Combine(TestRun.Top, "shim"),
            "-o", library, Path.Combine(TestRun.Top, "tests", "abi", $"{name}.c"));
        return library;
    }
}

// Compiles the small C libraries that tests preload into a process.
//
// Threading: no state. Failure: a library that does not compile throws, with gcc's output.

namespace PgRaft.Harness;

internal static class PreloadedLibrary
{
    /// <summary>Returns the library's path, in a new directory of the server's user.</summary>
    /// <param name="source">The path of its source, below the folder "tests".</param>
    public static async Task<string> CompileAsync(string source)
    {
        string directory = await TestRun.NewDirectoryAsync("preload");
        string library = $"{directory}/{Path.GetFileNameWithoutExtension(source)}.so";
        await Command.RunAsync(
            "gcc", "-Wall", "-Werror", "-shared", "-fPIC", "-o", library,
            $"{TestRun.Top}/tests/{source}", "-ldl");
        return library;
    }
}

// The name of a build, such as 1.4.0+6050761e. Only the core library and the program carry it
// (src/Version.targets). Threading: pure. Failure: none.
using System.Reflection;

namespace PgRaft.Server.Hosting;

internal static class BuildName
{
    /// <summary>Takes any type of the core library's or the program's own assembly.</summary>
    public static string Of(Type type) => type.Assembly
        .GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion;

    /// <summary>Returns the version of the extension's SQL, such as 1.4.</summary>
    public static string ReleaseOf(string build) => string.Join('.', build.Split('.').Take(2));
}

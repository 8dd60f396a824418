// A name for a container's user id that /etc/passwd lacks. initdb, pg_upgrade and the single-user
// server of a rewind need one. "pgraft run" writes it down, and a command that is typed in the
// container finds it there, because it does not inherit the environment of process 1.
// Threading: any thread. Failure: IOException.
namespace PgRaft.Cli.Host;

internal static class LentName
{
    private const string Library = "libnss_wrapper.so";

    private static bool IsNeeded => Libc.FindUser(Libc.geteuid()) is null;

    public static void Write(LocalServer server, string name)
    {
        if (IsNeeded)
        {
            Files.Write(
                $"{server.Home}/passwd",
                $"{name}:x:{Libc.geteuid()}:{Libc.getegid()}::/:/bin/sh\n");
            Files.Write($"{server.Home}/group", $"{name}:x:{Libc.getegid()}:\n");
        }
    }

    /// <summary>Gives a program the name that was written for the server in its PGDATA.</summary>
    public static void AddTo(IDictionary<string, string?> environment)
    {
        if (environment.TryGetValue("PGDATA", out string? data) && Directory.Exists(data)
            && new LocalServer(Libc.RealPath(data), data).Home is var home
            && File.Exists($"{home}/passwd") && IsNeeded)
        {
            _ = environment.TryGetValue("LD_PRELOAD", out string? others);
            environment["LD_PRELOAD"] = $"{others} {Library}".Trim();
            environment["NSS_WRAPPER_PASSWD"] = $"{home}/passwd";
            environment["NSS_WRAPPER_GROUP"] = $"{home}/group";
        }
    }
}

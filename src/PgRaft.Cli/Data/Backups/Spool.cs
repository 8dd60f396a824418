// Lets pgBackRest archive and fetch WAL ahead of PostgreSQL, in several processes.
//
// Its asynchronous process leaves the server's session, pushes every file that is ready, and
// believes whatever its spool says. So the configuration is synchronous, and spool.sh switches that
// off for one call at a time. A spool belongs to one archiver or startup process and to one
// configuration. pgBackRest reaches it and the WAL through that process's entry in /proc, so it
// opens no further file once the server has ended. A host without the script, as one with release
// 1.3, runs the same commands synchronously.
// Threading: one thread. Failure: IOException.
using System.Security.Cryptography;
using System.Text;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

internal static class Spool
{
    public const string ScriptName = "spool.sh";

    private const string Name = $"{DataNames.Unsaved}pgraft-spool";
    private const int KillSignal = 9;

    private static readonly TimeSpan IdleTime = TimeSpan.FromMinutes(10);

    public static string ScriptFor(Tuning tuning, string configuration)
    {
        using var script =
            new StreamReader(typeof(Spool).Assembly.GetManifestResourceStream(ScriptName)!);
        byte[] mark = SHA256.HashData(Encoding.UTF8.GetBytes(configuration));
        return $"ways='{(tuning.PushesAhead ? "push" : "")} {(tuning.GetsAhead ? "get" : "")}' "
            + $"mark={Convert.ToHexString(mark, 0, 4)}\n{script.ReadToEnd()}";
    }

    /// <summary>Ends what still works for a stopped server. An upload that hangs has its file open,
    /// and would continue with whatever a rewind writes there.</summary>
    public static void End(string data)
    {
        Files.Names($"{data}/{Name}").ForEach(spool => End(data, spool));
        Disk.RemoveIfEmpty($"{data}/{Name}");
    }

    /// <summary>Removes the WAL that a standby had fetched ahead when it began to stream.</summary>
    public static void RemoveIdle(string data) => Fetched(data)
        .FindAll(spool =>
            DateTime.UtcNow - Directory.GetLastWriteTimeUtc($"{data}/{Name}/{spool}") > IdleTime)
        .ForEach(spool => End(data, spool));

    public static bool HasFetched(string data) => Fetched(data) is [_, ..];

    private static List<string> Fetched(string data) => Files.Names($"{data}/{Name}")
        .FindAll(spool => spool.StartsWith("get.", StringComparison.Ordinal));

    private static void End(string data, string spool)
    {
        string owner = $"/proc/{spool.Split('.')[^1]}/cwd";
        if (!Directory.Exists($"{owner}/.") || Files.IsSameFile(owner, data))
        {
            foreach (int pid in Processes.All().Where(pid => Processes.TitleOf(pid).Split(' ')
                .Contains($"--spool-path={owner}/{Name}/{spool}")))
            {
                _ = Libc.kill(pid, KillSignal);
            }
        }

        Disk.Remove($"{data}/{Name}/{spool}");
    }
}

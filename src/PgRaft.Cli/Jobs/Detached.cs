// A process of this program that works beside the server with nobody waiting for it. It exits only
// with 0 or 1: a postmaster that is process 1 inherits it, and would take all else for a crash.
// Threading: a timer's thread ends the process at its limit. Failure: Win32Exception.
using System.Diagnostics;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Jobs;

internal static class Detached
{
    private const int Terminate = 15;
    private const int Ignore = 1;

    /// <summary>The caller may write a request to the process's standard input.</summary>
    public static Process Start(string what, string name, LocalServer server, string dataDir) =>
        Programs.Start(new ProcessStartInfo(
            Environment.ProcessPath!,
            [
                TaskSettings.Verb, "1", what, $"data_directory={server.Data}",
                $"data_dir={dataDir}", $"name={name}",
            ])
        {
            RedirectStandardInput = true,
        });

    /// <summary>Keeps this process from being ended together with the one that started
    /// it.</summary>
    public static void Leave() => _ = Libc.setsid();

    /// <summary>Ends this process and the programs that it runs, unless the result is disposed of
    /// in time. The process must lead its group, as all do that the shim starts.</summary>
    public static Timer EndAfter(
        TimeSpan limit, Action<CommandException> report, ExitCode code = ExitCode.Failed) => new(
        state =>
        {
            ServerLog.Try(() => report(new(
                ExitCode.Failed, $"it was ended at its time limit of {limit.TotalMinutes:0} min")));
            _ = Libc.signal(Terminate, Ignore);
            _ = Libc.kill(-Environment.ProcessId, Terminate);
            Environment.Exit((int)code);
        },
        null, limit, Timeout.InfiniteTimeSpan);
}

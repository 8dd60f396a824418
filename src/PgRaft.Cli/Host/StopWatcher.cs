// Names the processes that a stopping server waits for. pg_ctl and systemd wait in silence, and a
// background worker of another extension can hold a stop up for ever.
// Threading: a timer, which only reads /proc. Failure: none; a process that has ended is left out.
namespace PgRaft.Cli.Host;

internal static class StopWatcher
{
    private static readonly TimeSpan First = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(15);

    /// <summary>Reports until the result is disposed of.</summary>
    public static Timer Begin(int postmaster) => new(_ => Tell(postmaster), null, First, Interval);

    private static void Tell(int postmaster)
    {
        var left = Processes.ChildrenOf(postmaster).DefaultIfEmpty(postmaster)
            .Select(pid => $"{pid} ({Processes.TitleOf(pid)})");
        new Output(isJson: false).Step(
            "Waiting", $"the server stops when these processes end: {string.Join(", ", left)}");
    }
}

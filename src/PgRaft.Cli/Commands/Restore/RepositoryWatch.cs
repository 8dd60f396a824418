// Whether a cluster still uses a repository. Members that do not answer prove nothing, because a
// firewall may be in between. But a primary renews its heartbeat there twice a minute, and one of
// release 1.3 archives its commits within a minute.
//
// Two listings are compared, so it does not matter what any host's clock says. The restore does its
// work between them.
// Threading: one thread. Failure: CommandException.
using System.Diagnostics;
using PgRaft.Cli.Data;

namespace PgRaft.Cli.Commands;

/// <param name="list">Returns a line for each file, which changes when the file does.</param>
/// <param name="silence">How long nothing must arrive.</param>
internal sealed class RepositoryWatch(Func<IEnumerable<string>> list, TimeSpan silence)
{
    /// <summary>It covers a heartbeat that a failover has left out.</summary>
    public static readonly TimeSpan Silence = TimeSpan.FromSeconds(75);

    private readonly HashSet<string> _first = [.. list()];
    private readonly Stopwatch _clock = Stopwatch.StartNew();

    public static RepositoryWatch Begin(PgBackRest tool) => new(
        () => tool.Ask("repo-ls", $"archive/{PgBackRest.Stanza}", "--recurse").AsObject()
            .Select(entry => $"{entry.Key} {entry.Value!["time"]}"),
        Silence);

    /// <summary>Returns true as soon as something has arrived, and false after the time of silence.
    /// </summary>
    public bool AwaitWriter(Output output)
    {
        while (true)
        {
            // Only a listing that has begun after that time shows that nothing came within it.
            var left = silence - _clock.Elapsed;
            bool hasArrived = !_first.IsSupersetOf(list());
            if (hasArrived || left <= TimeSpan.Zero)
            {
                return hasArrived;
            }

            output.Progress(
                "Waiting",
                $"{left.TotalSeconds:0} s more, to see whether a cluster writes to the repository");
            Wait.Pause(left < silence / 15 ? left : silence / 15);
        }
    }
}

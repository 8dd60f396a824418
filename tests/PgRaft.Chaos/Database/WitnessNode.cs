// The witness of a chaos run, added by "pgraft join --witness", on a host of its own if there are
// any.
// Threading: one task. Failure: a command that fails throws.
using System.Globalization;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

/// <param name="root">Has its log, which a power failure must not take.</param>
/// <param name="place">Its host.</param>
internal sealed class WitnessNode(string root, ServerPlace place) : IDisposable
{
    public ServerPlace Place => place;

    public int Port { get; } = Ports.Next();

    public int Pid { get; private set; }

    public string LogFile => $"{root}/witness.log";

    private string Volume => place.Volume ?? root;

    private string Home => $"{Volume}/witness";

    public async Task JoinAsync(ProgramSetup cluster)
    {
        var result = await ProgramSetup.TryRunAsync(
            place, TestRun.BinDirectory,
            [
                .. cluster.JoinArguments, "--witness", "--address", place.Address,
                "--raft-port", Port.ToString(CultureInfo.InvariantCulture), "-D", Home,
            ]);
        if (result.Status != 0)
        {
            throw new InvalidOperationException($"The witness does not join: {result.Output}");
        }

        // The one that the program has started logs to its own disk.
        Pid = ServerProcesses.ServersBelow(Volume).Single();
        await EndAsync("-TERM");
        await StartAsync();
    }

    public async Task StartAsync()
    {
        string host = place.NetworkNamespace is { } name
            ? $"nsenter --net={ServerPlace.FileOf(name)}"
            : "";
        Pid = int.Parse(
            await Command.RunAsync(
                "sh", "-c", $"{host} \"$0\" witness -D \"$1\" >>\"$2\" 2>&1 & echo $!",
                $"{TestRun.BinDirectory}/pgraft", Home, LogFile),
            CultureInfo.InvariantCulture);
    }

    public async Task EndAsync(string signal)
    {
        await Command.RunAsync("kill", signal, $"{Pid}");
        await Poll.UntilAsync("the witness ends", () => !Directory.Exists($"/proc/{Pid}/cwd/."));
    }

    public void Dispose() => ServerProcesses.KillBelow(Volume);
}

// A run that is told to end in the middle leaves nothing behind: no server, mount or network.
//
// Threading: one test. Failure: what was left.

using System.Diagnostics;
using PgRaft.Harness;

namespace PgRaft.Chaos.Tests;

public sealed class InterruptedRunTests
{
    [Theory]
    [InlineData("INT")]
    [InlineData("TERM")]
    public async Task An_interrupted_run_cleans_up(string signal)
    {
        string directory = await TestRun.NewDirectoryAsync("i");
        using var run = Start(directory);
        await UntilFirstFaultAsync(run);

        using (var kill = Process.Start("kill", ["-s", signal, $"{run.Id}"]))
        {
            await kill.WaitForExitAsync(TestContext.Current.CancellationToken);
        }

        await run.WaitForExitAsync(TestContext.Current.CancellationToken)
            .WaitAsync(TimeSpan.FromSeconds(30), TestContext.Current.CancellationToken);

        Assert.Empty(Directory.EnumerateFileSystemEntries(directory));
        Assert.Empty(ServerProcesses.ServersBelow(directory));
        Assert.DoesNotContain(directory, await File.ReadAllTextAsync(
            "/proc/mounts", TestContext.Current.CancellationToken), StringComparison.Ordinal);
        Assert.Empty(Directory.Exists("/run/netns")
            ? Directory.EnumerateFiles("/run/netns", $"*-{run.Id}-*")
            : []);
    }

    private static Process Start(string directory)
    {
        // What a shell starts in the background ignores SIGINT, and so does all that it starts.
        var start = new ProcessStartInfo(
            "env",
            [
                "--default-signal=INT",
                Path.Combine(TestRun.Top, "tests/PgRaft.Chaos/bin/Release/net11.0/PgRaft.Chaos"),
                "--seconds", "60", "--seed", "5", "--output", Path.Combine(directory, "unused"),
            ])
        {
            RedirectStandardOutput = true,
        };
        start.Environment["TMPDIR"] = directory;
        start.Environment["PGRAFT_BINDIR"] = TestRun.BinDirectory;
        return Process.Start(start)!;
    }

    // Each line of it begins with a time, such as "0.52 s".
    private static async Task UntilFirstFaultAsync(Process run)
    {
        while (await run.StandardOutput.ReadLineAsync(TestContext.Current.CancellationToken)
            .AsTask().WaitAsync(TimeSpan.FromSeconds(60)) is { } line)
        {
            if (line.Contains(" s  ", StringComparison.Ordinal))
            {
                return;
            }
        }

        Assert.Fail("The run ended before its first fault.");
    }
}

// A program that runs on a site's host until the test ends it, and writes to the site's log.
// Threading: one test. Failure: as Process.
using System.Diagnostics;

namespace PgRaft.Cli.Tests;

internal sealed class Daemon(Site site, string[] command) : IAsyncDisposable
{
    private readonly Process _process = Process.Start(
        "sh", ["-c", "exec \"$@\" >>\"$0\" 2>&1", $"{site.Root}/log", .. site.OnHost, .. command]);

    public int Pid => _process.Id;

    public async Task KillAsync()
    {
        _process.Kill();
        await _process.WaitForExitAsync();
    }

    // The server's process id may be that of another namespace, and must get no signal here.
    public async ValueTask DisposeAsync()
    {
        await KillAsync();
        _process.Dispose();
        await Command.RunAsync("rm", "-f", $"{site.Data}/postmaster.pid");
    }
}

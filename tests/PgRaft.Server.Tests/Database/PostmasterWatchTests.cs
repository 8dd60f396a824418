// Whether a postmaster hangs, with a process of the test in its place.
using System.Diagnostics;

using PgRaft.Server.Database;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class PostmasterWatchTests
{
    private long _nowMs;

    [Theory]
    [InlineData("exec sleep 600")]
    [InlineData("while :; do :; done")]
    public async Task Only_a_process_that_cannot_run_hangs(string script)
    {
        using var process = Process.Start("sh", ["-c", script]);
        try
        {
            using var watch = new PostmasterWatch(process.Id);
            await UntilAsync(() => Look(watch, times: 20) == 0);

            await SignalAsync(process, "STOP");
            await UntilAsync(() => Look(watch, times: 20) > 4000);
            long before = Look(watch, times: 1);
            Assert.Equal(before + 500, watch.HangsMs(_nowMs += 60_000));

            await SignalAsync(process, "CONT");
            Assert.Equal(0, Look(watch, times: 1));

            process.Kill();
            await process.WaitForExitAsync(TestContext.Current.CancellationToken);
            Assert.Equal(0, Look(watch, times: 20));
        }
        finally
        {
            process.Kill();
        }
    }

    private static async Task SignalAsync(Process process, string signal)
    {
        using var kill = Process.Start("sh", ["-c", $"kill -{signal} {process.Id}"]);
        await kill.WaitForExitAsync(TestContext.Current.CancellationToken);
    }

    private static async Task UntilAsync(Func<bool> holds) => Assert.True(
        await Task.Run(() => SpinWait.SpinUntil(holds, TimeSpan.FromSeconds(30))));

    private long Look(PostmasterWatch watch, int times) =>
        Enumerable.Range(0, times).Select(_ => watch.HangsMs(_nowMs += 250)).ToArray()[^1];
}

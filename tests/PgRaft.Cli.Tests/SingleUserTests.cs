// Commands that meet a single-user server in the data directory: that of a rewind, or the user's.
using System.Diagnostics;
using PgRaft.Cli.Host;
using PgRaft.Cli.Services;

namespace PgRaft.Cli.Tests;

public sealed class SingleUserTests : ProgramTest
{
    // The rewind finishes the recovery in template1. There it waits for a pipe that has no writer.
    [Fact]
    [Trait("Category", "slow")]
    public async Task A_server_is_copied_again_while_its_rewind_finishes_the_recovery()
    {
        var (first, invitation) = await NewClusterAsync();
        await JoinAsync(invitation);
        var third = await JoinAsync(invitation);
        await first.AwaitHealthyAsync();
        string version = $"{third.Data}/base/1/PG_VERSION";
        File.Delete(version);
        await Command.TryRunAsServerUserAsync("mkfifo", version);
        await third.SqlAsync("SELECT pg_promote(wait => false)");
        await Poll.UntilAsync(
            "a single-user server has the lock file",
            () => Files.Read($"{third.Data}/postmaster.pid").StartsWith('-'));

        await third.ExpectAsync(0, "follows with a new copy", "reinit", "--yes");

        await third.AwaitHealthyAsync();
    }

    [Fact]
    public void A_single_user_server_that_runs_alone_is_not_how_the_server_was_started()
    {
        string data = Directory.CreateTempSubdirectory("pgraft").FullName;
        using var single = Process.Start(new ProcessStartInfo("cat", "-u")
        {
            WorkingDirectory = data,
            RedirectStandardInput = true,
        })!;
        try
        {
            // A power failure during a rewind has left the copy of an earlier lock file.
            File.WriteAllText($"{data}/postmaster.pid", $"-{single.Id}\n");
            File.WriteAllText($"{data}/postmaster.pid.new", $"{Environment.ProcessId}\n");
            var server = new LocalServer(data, data);
            var recorded = new Launch(["-N", "7"], "log", [], "shop.service");

            Assert.Equal(single.Id, server.Postmaster);
            Assert.Same(recorded, recorded.Refresh(server));
            Assert.Empty(Launch.Of(server).Options);
        }
        finally
        {
            single.Kill();
            Directory.Delete(data, recursive: true);
        }
    }

    // The container was killed when the single-user server had just removed the lock file.
    [Fact]
    public void A_new_container_removes_the_spare_lock_file_of_a_rewind()
    {
        string data = Directory.CreateTempSubdirectory("pgraft").FullName;
        File.WriteAllText($"{data}/postmaster.pid.new", $"{Environment.ProcessId}\n");

        Volume.RemoveStaleLocks(new LocalServer(data, data));

        string[] left = Directory.GetFiles(data);
        Directory.Delete(data, recursive: true);
        Assert.Empty(left);
    }
}

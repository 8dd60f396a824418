// A cluster sets its backups up in a repository that another generation has used.
// Threading: one test. Failure: an assertion with all that was printed.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class RepositoryTakeoverTests : BackupTest
{
    [Fact]
    public async Task A_repository_is_refused_until_its_last_writer_is_silent_for_three_minutes()
    {
        var site = (await StartAsync(1, "archive_mode = on\n")).Sites[0];
        string[] setup = ["backup", "setup", "--repo", Repo];
        await site.ExpectAsync(0, "Restorable from", setup);
        string own = await AwaitHeartbeatAsync(site);
        await site.ExpectAsync(0, "Backups have ended", "backup", "end");

        // A heartbeat of this cluster may still be under way, so the other's is the later one.
        string other = $"{Path.GetDirectoryName(own)}/00000001.9-09c4e2f07a55b3d1.sync.alive";
        var copy = await Command.TryRunAsServerUserAsync("cp", own, other);
        Assert.True(copy.Status == 0, copy.Output);
        File.SetLastWriteTimeUtc(other, DateTime.UtcNow.AddMinutes(1));
        await site.ExpectAsync(3, "wait three minutes", setup);

        File.SetLastWriteTimeUtc(own, DateTime.UtcNow.AddMinutes(-4));
        File.SetLastWriteTimeUtc(other, DateTime.UtcNow.AddMinutes(-3));
        await site.ExpectAsync(0, "Restorable from", setup);
    }
}

// A cluster from a time before a major upgrade. It needs two versions; see NewMajor.
namespace PgRaft.Cli.Tests;

[Trait("Category", "long")]
public sealed class EarlierMajorTests : BackupTest
{
    [Fact(Explicit = true)]
    public async Task A_cluster_begins_from_the_backups_of_its_former_version()
    {
        HasNewMajor = true;
        var site = (await StartAsync(1, "archive_mode = on\n")).Sites[0];
        await site.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await InsertAsync(site, 2);
        await ArchiveAsync(site);
        string[] before = ["--generation", await site.SqlAsync("SELECT pgraft.get_generation()")];
        await site.JsonAsync([.. NewMajor.Upgrade, "--transfer", "copy"]);
        await InsertAsync(site, 3);
        await site.AwaitAsync(0, "is complete", "backup");
        await site.AwaitAsync(3, "into a new directory", ["restore", .. before]);

        var staging = await NewUnusedHostAsync();
        await staging.ExpectAsync(3, "another major version", RestoreOn(staging, "--separate"));
        await staging.JsonAsync([.. RestoreOn(staging, "--separate"), .. before]);
        Assert.Equal("1 2", await RowsAsync(staging));

        var next = await NewUnusedHostAsync();
        await next.ExpectAsync(3, "still run", [.. RestoreOn(next), .. before]);
        await site.CrashAsync();
        await next.JsonAsync([.. RestoreOn(next), .. before]);
        await InsertAsync(next, 4);
        Assert.Equal("1 2 4", await RowsAsync(next));
        await next.AwaitAsync(0, "is complete", "backup");
        await next.ExpectAsync(0, "The backups restore", "backup", "verify");
    }
}

// join and reinit with data in several places, and with what release 1.2 has begun.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class DataCopyTests : ProgramTest
{
    [Fact]
    public async Task Tablespaces_and_WAL_are_copied_beside_the_old_ones_also_on_a_mount_point()
    {
        var (first, invitation) = await NewClusterAsync();
        string space = await TestRun.NewDirectoryAsync("space");
        await first.SqlAsync($"CREATE TABLESPACE space LOCATION '{space}'");
        await first.SqlAsync("ALTER TABLE t SET TABLESPACE space");
        await JoinAsync(invitation);
        var third = await NewSiteAsync();
        await third.CreateDatabaseAsync(mark: 3);
        await third.PgCtlAsync("stop");
        Directory.Move($"{third.Data}/pg_wal", $"{third.Root}/wal");
        File.CreateSymbolicLink($"{third.Data}/pg_wal", $"{third.Root}/wal");
        string[] oldWal = Directory.GetFiles($"{third.Root}/wal");

        await third.ExpectAsync(0, "has joined", [.. third.Join(invitation), "--replace"]);
        await first.AwaitHealthyAsync();
        await third.CrashAsync();
        string said = await ReinitOnMountPointAsync(third);

        Assert.Contains("its pg_tblspc/", said);
        Assert.Equal("1", await third.SqlAsync("TABLE t"));
        Assert.StartsWith(
            $"{third.Root}/wal/pgraft.", new FileInfo($"{third.Data}/pg_wal").LinkTarget);
        Assert.Equal(oldWal, Directory.GetFiles($"{third.Root}/wal"));
        Assert.Equal(3, Directory.GetDirectories(space, "pgraft.*").Length);
        Assert.Equal("1", await first.SqlAsync("TABLE t"));
    }

    // That release has renamed the whole data directory, with the server's own files.
    [Fact]
    [Trait("Category", "long")]
    public async Task A_reinit_of_release_1_2_is_taken_back_or_continued()
    {
        var (first, invitation) = await NewClusterAsync();
        await JoinAsync(invitation);
        var third = await JoinAsync(invitation);
        await first.AwaitHealthyAsync();
        await third.SqlAsync("ALTER SYSTEM SET work_mem = '7MB'");

        foreach (string verb in (string[])["undo", "reinit"])
        {
            await first.AwaitHealthyAsync();
            await third.CutAsync("setup.jsonCopying", ["reinit"]);
            foreach (string path in Directory.GetFileSystemEntries(third.Data))
            {
                Directory.Move(path, $"{third.OldData[0]}/{Path.GetFileName(path)}");
            }

            Directory.Delete(third.Data);
            await third.ExpectAsync(0, "", verb);
            Assert.Equal("7MB", await third.SqlAsync("SHOW work_mem"));
        }
    }

    // The mount is in a namespace of its own, and ends with the server that is started there.
    private static async Task<string> ReinitOnMountPointAsync(Site site)
    {
        if (!TestRun.IsRoot)
        {
            return await site.ExpectAsync(0, "follows", "reinit");
        }

        var result = await Command.TryRunAsync(
            "unshare", "--mount", "sh", "-ec",
            $"mount --bind {site.Data} {site.Data}; {Site.Program} reinit -D {site.Data}");
        Assert.True(result.Status == 0, result.Output);
        Assert.Single(Directory.GetDirectories(site.Data, "pgraft.old.*"));
        return result.Output;
    }
}

// A small file system in memory, which can be filled, freed and enlarged: for tests of full disks.
//
// Threading: one task. Failure: where it cannot be mounted (that needs root), there is none.
namespace PgRaft.Harness;

internal sealed class SmallDisk : IAsyncDisposable
{
    private const int PieceBytes = 64 * 1024;
    private const int ErrnoNoSpace = 28;

    private SmallDisk(string path) => Path = path;

    public string Path { get; }

    private string Filler => System.IO.Path.Combine(Path, "filler");

    /// <summary>Mounts one; null where that is not permitted.</summary>
    /// <param name="size">As mount takes it: 24m.</param>
    public static async Task<SmallDisk?> TryMountAsync(string size)
    {
        string path = await TestRun.NewDirectoryAsync("disk");
        var mounted = await Command.TryRunAsync(
            "mount", "-t", "tmpfs", "-o", $"size={size},mode=0755", "tmpfs", path);
        if (mounted.Status != 0)
        {
            return null;
        }

        // Lazily: a server may still be on its way out.
        TestRun.AtEnd(() => Command.TryRunAsync("umount", "-l", path).GetAwaiter().GetResult());
        await Command.GiveToServerUserAsync(path);
        return new SmallDisk(path);
    }

    /// <summary>A file system that is mounted, and that its owner removes.</summary>
    public static SmallDisk On(LoopDisk disk) => new(disk.Path);

    public Task GrowAsync(string size) =>
        Command.RunAsync("mount", "-o", $"remount,size={size}", Path);

    /// <summary>Takes the room there is.</summary>
    /// <param name="leaving">So many bytes stay free.</param>
    public void Fill(long leaving = 0)
    {
        using var file = new FileStream(Filler, FileMode.Create, FileAccess.Write);
        byte[] piece = new byte[PieceBytes];
        try
        {
            while (new DriveInfo(Path).AvailableFreeSpace > leaving)
            {
                file.Write(piece);
                file.Flush();
            }
        }
        catch (IOException e) when (e.HResult == ErrnoNoSpace)
        {
            // Full, as it was to be.
        }
    }

    public void Free() => File.Delete(Filler);

    /// <summary>Moves the WAL of a server that is down to this disk.</summary>
    public async Task TakeWalOfAsync(TestServer server)
    {
        string wal = System.IO.Path.Combine(server.DataDirectory, "pg_wal");
        string here = System.IO.Path.Combine(Path, "pg_wal");
        await Command.RunAsync("mv", wal, here);
        await Command.RunAsync("ln", "-s", here, wal);
    }

    public async ValueTask DisposeAsync() => await Command.TryRunAsync("umount", "-l", Path);
}

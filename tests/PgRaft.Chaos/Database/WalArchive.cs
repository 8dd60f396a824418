// The WAL archive that all servers of a run write to and read from. It never replaces a file by a
// different one, and now and then it is slow, refuses or hangs, in any fault. Segments are small
// and compressed, so that many pass through it and an hour of them fits on a disk. With
// --backups it is the repository of "pgraft backup" (BackupRepository.cs).
//
// Threading: one task, and one for the outages. Failure: as the programs that it runs.
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class WalArchive(string root, bool hasBackups) : IAsyncDisposable
{
    // Arguments: put or get, %f, %p.
    private const string Script =
        """
        root=$(dirname "$0")
        while [ -e "$root/hung" ]; do sleep 0.5; done
        [ ! -e "$root/out" ] || exit 1
        [ ! -e "$root/slow" ] || sleep 1
        file=$root/files/$2.gz
        if [ "$1" = get ]; then
            [ -e "$file" ] && gzip -dc "$file" >"$3"
            exit
        fi
        gzip -1 <"$3" >"$root/new.$$" || exit 1
        ln "$root/new.$$" "$file" 2>/dev/null
        rm "$root/new.$$"
        gzip -dc "$file" | cmp -s - "$3" && exit
        echo "the archive has a different $2" | tee -a "$root/refused" >&2
        exit 1

        """;

    // They come in turns, so that a short run has the one that matters most.
    private static readonly (string Mark, int MostMs)[] Outages =
        [("hung", 20_000), ("out", 12_000), ("slow", 12_000)];

    private readonly CancellationTokenSource _ending = new();
    private Task _outages = Task.CompletedTask;

    /// <summary>Null = the archive is a plain directory.</summary>
    public BackupRepository? Backups { get; } = hasBackups ? new(root) : null;

    public string RestoreCommand => $"'sh {ScriptFile} get %f %p'";

    /// <summary>The names of its files, in order.</summary>
    public string[] Names => [.. Files.Select(NameOf).Order(StringComparer.Ordinal)];

    public long Bytes => Files.Sum(file => new FileInfo(file).Length);

    /// <summary>What it has told servers that brought a different file under a known name.
    /// </summary>
    public string[] Refusals => File.Exists(Path.Combine(root, "refused"))
        ? [.. File.ReadLines(Path.Combine(root, "refused")).Distinct()]
        : [];

    private string ScriptFile => Path.Combine(root, "archive.sh");

    private IEnumerable<string> Files =>
        Backups?.WalFiles ?? Directory.EnumerateFiles(Path.Combine(root, "files"));

    public static async Task<WalArchive> CreateAsync(bool hasBackups = false)
    {
        string root = await TestRun.NewDirectoryAsync("archive");
        var archive = new WalArchive(root, hasBackups);
        Directory.CreateDirectory(Path.Combine(root, "files"));
        await File.WriteAllTextAsync(archive.ScriptFile, Script);
        await Command.GiveToServerUserAsync(root);
        return archive;
    }

    /// <summary>For the first server, before its first start; the others are copies.</summary>
    public static Task MakeSegmentsSmallAsync(TestServer first) =>
        Command.RunPostgresAsync("pg_resetwal", "--wal-segsize=1", "-D", first.DataDirectory);

    public void Serve(TestServer server)
    {
        server.Settings["archive_mode"] = "on";
        if (Backups is null)
        {
            server.Settings["archive_command"] = $"'sh {ScriptFile} put %f %p'";
            server.Settings["restore_command"] = RestoreCommand;
        }
    }

    public void BeginOutages(int seed) => _outages = Task.Run(async () =>
    {
        var random = new Random(seed);
        int count = 0;
        while (await RestAsync(random.Next(5000, 30_000)))
        {
            var (name, mostMs) = Outages[count++ % Outages.Length];
            string mark = Path.Combine(root, name);
            await File.WriteAllTextAsync(mark, "");
            await RestAsync(random.Next(2000, mostMs));
            File.Delete(mark);
        }
    });

    public async Task EndOutagesAsync()
    {
        await _ending.CancelAsync();
        await _outages;
    }

    /// <summary>Archives what a server that is down has ready. Its data is about to be destroyed,
    /// and nobody has promised that the archive survives that without a hole.</summary>
    public async Task RescueFromAsync(TestServer server)
    {
        string wal = Path.Combine(server.DataDirectory, "pg_wal");
        var ready = Directory.EnumerateFiles(Path.Combine(wal, "archive_status"), "*.ready")
            .Select(file => Path.GetFileNameWithoutExtension(file))
            .Where(name => File.Exists(Path.Combine(wal, name)))
            .Where(name => Backups is null || !IsUnregistered(server, name));
        foreach (string name in ready.Order(StringComparer.Ordinal))
        {
            await Poll.UntilAsync($"the archive has {name}", async () =>
            {
                string file = Path.Combine(wal, name);
                await (Backups?.PushAsync(file)
                    ?? Command.TryRunAsServerUserAsync("sh", ScriptFile, "put", name, file));
                return Has(name);
            });
        }
    }

    public bool Has(string name) => Files.Any(file => NameOf(file) == name);

    public void Remove(string name) => File.Delete(Files.First(file => NameOf(file) == name));

    public async ValueTask DisposeAsync()
    {
        await EndOutagesAsync();
        _ending.Dispose();
    }

    private string NameOf(string file) => Backups is null
        ? Path.GetFileNameWithoutExtension(file)
        : Path.GetFileName(file).Split('-')[0];

    // pgraft archives nothing of a promotion that the cluster has not registered. The run must not
    // do so either, because a restore follows the highest timeline.
    private bool IsUnregistered(TestServer server, string name)
    {
        string marker = Path.Combine(server.DirectoryBeside, "unregistered");
        string timeline = name[..8];
        return File.Exists(marker) && timeline != "00000001"
            && (File.ReadAllText(marker).Trim() == timeline || !Has($"{timeline}.history"));
    }

    // False once the outages are to end.
    private async Task<bool> RestAsync(int ms)
    {
        await Task.Delay(ms, _ending.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return !_ending.IsCancellationRequested;
    }
}

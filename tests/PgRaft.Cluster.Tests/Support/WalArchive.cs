// The WAL archive that the servers of one cluster share: a directory beside the first one's data.
// A file appears in it whole or not at all.
//
// Threading: one test. Failure: a copy that fails throws.

namespace PgRaft.Cluster.Tests.Support;

internal sealed class WalArchive
{
    private const UnixFileMode ForEverybody = (UnixFileMode)0b111_111_111;

    private string? _directory;

    public string Location => _directory ?? throw new InvalidOperationException("No server yet.");

    /// <summary>Before the server's first start.</summary>
    public void Configure(TestServer server, bool isArchiving = true)
    {
        if (_directory is null)
        {
            _directory = Path.Combine(Path.GetDirectoryName(server.DataDirectory)!, "archive");
            Directory.CreateDirectory(_directory);
            File.SetUnixFileMode(_directory, ForEverybody);
        }

        string copy = $"{_directory}/new{server.NodeId}";
        server.Settings["archive_mode"] = isArchiving ? "on" : "off";
        server.Settings["archive_command"] = $"'cp %p {copy} && mv {copy} {_directory}/%f'";
        server.Settings["restore_command"] = $"'cp {_directory}/%f %p'";
    }

    /// <summary>After Configure: the server's command fails for a file that the archive has, as
    /// the example in PostgreSQL's manual does.</summary>
    public void RefuseExisting(TestServer server) => server.Settings["archive_command"] =
        $"'test ! -e {Location}/%f && {server.Settings["archive_command"][1..]}";

    public Task WaitForAsync(string[] names, TimeSpan? deadline = null) => Poll.UntilAsync(
        $"the archive has {string.Join(", ", names)}",
        () => names.All(name => File.Exists(Path.Combine(Location, name))),
        deadline);

    /// <summary>Adds a file of a server's pg_wal as it is now.</summary>
    public async Task AddAsync(TestServer from, string file)
    {
        string copy = Path.Combine(Location, "new");
        await Command.RunAsync("cp", "-a", Path.Combine(from.DataDirectory, "pg_wal", file), copy);
        File.Move(copy, Path.Combine(Location, file));
    }
}

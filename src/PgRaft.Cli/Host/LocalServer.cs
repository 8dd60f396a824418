// The PostgreSQL server on this host: where its files are, and what they say while it is down.
// Threading: one thread. Failure: CommandException.
using System.Globalization;

namespace PgRaft.Cli.Host;

/// <param name="Data">The data directory, which may not exist yet.</param>
/// <param name="Config">The directory of postgresql.conf.</param>
internal sealed record LocalServer(string Data, string Config)
{
    public const string RaftName = "raft";

    public const string LockName = "postmaster.pid";

    /// <summary>The postmaster's lock file has this copy while a rewind runs a single-user server,
    /// which replaces the original (TaskRunner.cs).</summary>
    public const string SpareLockName = $"{LockName}.new";

    /// <summary>A name such as 15/main, or null if Debian's tools do not know the server.</summary>
    public string? DebianName { get; init; }

    /// <summary>True for a witness or a pooler, whose directory has only pgraft's files.</summary>
    public bool HasNoServer { get; init; }

    /// <summary>The directory of the member's own files. It is beside the data directory, so that
    /// no backup contains them.</summary>
    public string Home => HasNoServer ? Data : $"{Data}.pgraft";

    /// <summary>The value of pgraft.data_dir.</summary>
    public string RaftDirectory => $"{Home}/{RaftName}";

    public string PasswordFile => $"{Home}/pgpass";

    public string AutoConf => $"{Data}/postgresql.auto.conf";

    /// <summary>It is null if there is no data yet.</summary>
    public int? Major =>
        int.TryParse(Files.Read($"{Data}/PG_VERSION"), out int major) ? major : null;

    /// <summary>The postmaster's process id, or null if the server does not run. The id in the lock
    /// file is checked, because another process may have it after a reboot. A single-user server
    /// that runs alone counts as the postmaster.</summary>
    public int? Postmaster => HolderOf(LockFile) is { } pid ? Math.Abs(pid) : null;

    /// <summary>Whether a single-user server has the lock file, alone or for a rewind.</summary>
    public bool HasSingleUser => HolderOf(ReadLock(LockName)) < 0;

    /// <summary>Whether such a server runs without a postmaster.</summary>
    public bool IsSingleUser => HolderOf(LockFile) < 0;

    /// <summary>Where the running server takes local connections.</summary>
    public Endpoint? Socket => LockFile is [_, _, _, var port, var directory, var address, ..]
        ? new(
            directory.StartsWith('@') ? directory
                : directory.Length > 0 ? Path.Combine(Data, directory)
                : address is "*" or "" ? "localhost"
                : address,
            int.Parse(port, CultureInfo.InvariantCulture))
        : null;

    public bool IsStopping => Postmaster is not null && LockFile.Contains("stopping");

    // The original is read again last, because the copy may have just been renamed to it.
    private string[] LockFile =>
        ReadLock(LockName) is var own && HolderOf(own) > 0 ? own
        : ReadLock(SpareLockName) is var spare && HolderOf(spare) > 0 ? spare
        : ReadLock(LockName);

    /// <summary>Returns the target of a link in the postmaster's /proc directory, or null if it is
    /// unknown.</summary>
    public string? LinkOfPostmaster(string name) =>
        OfPostmaster(name, path => new FileInfo(path).LinkTarget);

    /// <summary>Returns the entries of a file in that directory, or none if it cannot be
    /// read.</summary>
    public string[] ListOfPostmaster(string name, char end) =>
        OfPostmaster(name, Files.Read)?.Split(end)[..^1] ?? [];

    private string? OfPostmaster(string name, Func<string, string?> read)
    {
        try
        {
            return Postmaster is { } pid ? read($"/proc/{pid}/{name}") : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    private string[] ReadLock(string name) => Files.Read($"{Data}/{name}").Split('\n');

    // A single-user server writes its process id with a minus sign.
    private int? HolderOf(string[] lockFile) =>
        int.TryParse(lockFile[0], out int pid) && WorksInData(Math.Abs(pid)) ? pid : null;

    private bool WorksInData(int pid) => Directory.Exists($"/proc/{pid}/cwd/.")
        ? Libc.RealPath($"/proc/{pid}/cwd") == Data
        : Files.Read($"/proc/{pid}/cmdline").Split('\0')[0].Split('/')[^1]
            is "postgres" or "postmaster";
}

// What the shim tells the program of its server, as words NAME=VALUE (shim/rejoin/rejoin.c). The
// program works in the data directory.
// Threading: immutable. Failure: IOException for a word that is missing.
using System.Globalization;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Rejoin;

internal sealed class TaskSettings(string[] words)
{
    public string Data => ValueOf("data_directory");

    public string ConfigFile => ValueOf("config_file");

    public string BinDirectory => ValueOf("bindir");

    /// <summary>pgraft.data_dir.</summary>
    public string MemberDirectory => ValueOf("data_dir");

    public string NodeId => ValueOf("node_id");

    public string Postmaster => ValueOf("postmaster");

    public int Major => int.Parse(ValueOf("major"), CultureInfo.InvariantCulture);

    /// <summary>What this version of PostgreSQL makes in a tablespace's directory.</summary>
    public string TablespaceEntry => ValueOf("tablespace_entry");

    /// <summary>Empty = none. It may have a secret, and is no argument.</summary>
    public string CloneCommand { get; } = RawText
        .Words(RawText.Decode(Files.ReadBytes("/proc/self/environ")))
        .FirstOrDefault(v => v.StartsWith("PGRAFT_CLONE_COMMAND=", StringComparison.Ordinal))
        ?.Split('=', 2)[1] ?? "";

    public bool HasRestoreCommand => ValueOf("restores") == "on";

    /// <summary>The settings of the postmaster's command line.</summary>
    public IEnumerable<string> Options =>
        words.Where(word => word.StartsWith("--", StringComparison.Ordinal));

    public string Record => $"{MemberDirectory}/database";

    /// <summary>What the member will remember once the data is the primary's.</summary>
    public string NextRecord => $"{Record}.next";

    private string ValueOf(string name) =>
        words.FirstOrDefault(word => word.StartsWith($"{name}=", StringComparison.Ordinal))
            ?[(name.Length + 1)..]
        ?? throw new IOException($"the library has not given \"{name}\"");
}

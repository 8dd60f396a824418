// What the shim tells the program about its server, as words NAME=VALUE (shim/rejoin/rejoin.c). The
// program works in the data directory.
// Threading: immutable. Failure: IOException for a word that is missing.
using System.Globalization;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal sealed class TaskSettings(string[] words)
{
    /// <summary>The verb that takes these words.</summary>
    public const string Verb = "for-server";

    public string Data => ValueOf("data_directory");

    public string ConfigFile => ValueOf("config_file");

    public string BinDirectory => ValueOf("bindir");

    /// <summary>The value of pgraft.data_dir.</summary>
    public string MemberDirectory => ValueOf("data_dir");

    /// <summary>The name of a job or a task.</summary>
    public string Name => ValueOf("name");

    public string NodeId => ValueOf("node_id");

    public string Postmaster => ValueOf("postmaster");

    public int Major => int.Parse(ValueOf("major"), CultureInfo.InvariantCulture);

    /// <summary>The name of the subdirectory that this version of PostgreSQL makes in a
    /// tablespace.</summary>
    public string TablespaceEntry => ValueOf("tablespace_entry");

    /// <summary>It is empty if there is none. It may contain a secret, so it comes from the
    /// environment and not from an argument.</summary>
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
        ?? throw new IOException($"the library has not passed \"{name}\"");
}

// pgBackRest with a configuration that pgraft keeps for it, in a directory of its own. Nothing in
// /etc or in the caller's environment counts, so a user's own pgBackRest is not disturbed.
// Threading: blocks the caller. Failure: CommandException with pgBackRest's error.
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

/// <param name="Program">The path of pgBackRest.</param>
/// <param name="Directory">The directory for its configuration and its locks.</param>
internal sealed record PgBackRest(string Program, string Directory)
{
    /// <summary>Every cluster uses the same stanza, so a restore need not be told its
    /// name.</summary>
    public const string Stanza = "pgraft";

    private const string FileName = "pgbackrest.conf";
    private const string UsersOptions = "[global]\n";
    private const string OwnOptions = $"[{Stanza}]\n";

    // This is the first release of pgBackRest that stores annotations with a backup.
    private static readonly Version Oldest = new(2, 41);

    /// <summary>The start of a shell command that runs pgBackRest from a member's data directory.
    /// Its text is the same on every host, so it can be part of the cluster's settings.</summary>
    public string CommandOfServers =>
        $"{Quoted(Program)} --config=\"$(pwd -P).pgraft/{MemberFiles.PgBackRest}/{FileName}\" "
        + $"--stanza={Stanza}";

    /// <summary>The start of a shell command that runs pgBackRest for a restored copy, which has
    /// another data directory than the member.</summary>
    public string CommandOfCopy =>
        $"{Quoted(Program)} --config={Quoted(ConfigFile)} --stanza={Stanza} "
        + "--pg1-path=\"$(pwd -P)\"";

    /// <summary>The lines of the configuration that describe the repository, or null if none is
    /// configured.</summary>
    public string? Options =>
        Files.Read(ConfigFile).Split([UsersOptions, OwnOptions], StringSplitOptions.None)
            is [_, var options, _] ? options : null;

    /// <summary>The variables with which pgBackRest logs in to the server.</summary>
    public string[] Login { get; init; } = [];

    private string ConfigFile => $"{Directory}/{FileName}";

    /// <param name="server">The member.</param>
    /// <param name="program">The path of pgBackRest, or null to search this host for it.</param>
    public static PgBackRest Of(LocalServer server, string? program = null) =>
        new(program ?? Find(), DirectoryOf(server));

    public static string DirectoryOf(LocalServer server) =>
        $"{server.Home}/{MemberFiles.PgBackRest}";

    public static string Find()
    {
        string program = Programs.Find("pgbackrest", "/usr/bin")
            ?? throw new CommandException(
                ExitCode.Failed, "backups need pgBackRest, which is not installed",
                $"Install the package pgbackrest, {Oldest} or later, on every server's host.");
        string line = Programs.Run(program, "version");
        return Version.TryParse(line.Split(' ')[^1], out var version) && version >= Oldest
            ? program
            : throw new CommandException(
                ExitCode.Failed, $"{program} is \"{line}\"", $"Install {Oldest} or later.");
    }

    /// <summary>Whether an archive_command is one that pgraft has set.</summary>
    public static bool IsIn(string command) =>
        command.Contains($".pgraft/{MemberFiles.PgBackRest}/{FileName}", StringComparison.Ordinal);

    /// <param name="options">The lines that describe the repository.</param>
    /// <param name="ofHost">Further lines, which apply only to this host.</param>
    public void Configure(string options, string ofHost = "")
    {
        string text = "# pgraft writes this file. \"pgraft backup setup\" changes it.\n"
            + $"{UsersOptions}{options}{OwnOptions}lock-path={Directory}\nspool-path={Directory}\n"
            + $"log-level-file=off\nstart-fast=y\n{ofHost}";
        if (Files.TryRead(ConfigFile) != text)
        {
            // Several jobs may find the same change at once.
            Files.CreateDirectory(Directory);
            using var exclusive = Wait.Get(
                new(isJson: false), TimeSpan.FromMinutes(1),
                () => FileLock.TryTake($"{Directory}/configuration.lock")
                    ?? throw new CommandException(ExitCode.Unavailable, $"{ConfigFile} is locked"));
            Files.WritePrivate(ConfigFile, text);
        }
    }

    public JsonNode Ask(params string[] arguments) =>
        JsonNode.Parse(Run([.. arguments, "--output=json"]))!;

    /// <summary>Runs pgBackRest, and returns its standard output.</summary>
    public string Run(params string[] arguments)
    {
        if (!File.Exists(Program))
        {
            throw new CommandException(
                ExitCode.Failed, $"{Program} is not installed", "Install the package pgbackrest.");
        }

        var result = Programs.TryRun(
            Program,
            [
                $"--config={ConfigFile}", $"--stanza={Stanza}", "--log-level-console=off",
                "--log-level-stderr=warn", "--no-log-timestamp", .. arguments,
            ],
            variables:
            [
                .. Environment.GetEnvironmentVariables().Keys.Cast<string>()
                    .Where(name => name.StartsWith("PGBACKREST_", StringComparison.Ordinal)),
                .. Login,
            ]);
        string[] lines = result.Errors.Split('\n', StringSplitOptions.TrimEntries);

        // pgBackRest only warns of a misspelt option. That counts as a failure here, because the
        // option might be the one for encryption.
        string? problem = lines.FirstOrDefault(line => line.Contains("contains invalid option"))
            ?? (result.Status == 0 ? null
                : string.Join(' ', lines.SkipWhile(line => !line.Contains("ERROR:"))
                    .DefaultIfEmpty($"it has ended with status {result.Status}")));
        return problem is null
            ? result.Output
            : throw new CommandException(ExitCode.Failed, $"pgBackRest has failed: {problem}");
    }

    // Percent signs are doubled, because PostgreSQL expands them in archive_command and
    // restore_command.
    private static string Quoted(string word) =>
        $"'{word.Replace("'", @"'\''").Replace("%", "%%")}'";
}

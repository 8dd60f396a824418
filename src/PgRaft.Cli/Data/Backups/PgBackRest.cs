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
    public const string InstallNewer = "Install a newer pgBackRest on every server's host.";

    /// <summary>Every cluster uses the same stanza, so a restore need not be told its
    /// name.</summary>
    public const string Stanza = "pgraft";

    private const string FileName = "pgbackrest.conf";
    private const string UsersOptions = "[global]\n";
    private const string OwnOptions = $"[{Stanza}]\n";
    private const string Synchronous = $"{OwnOptions}archive-async=n\n";
    private const string TunedMark = "# Archiving and backups are tuned.\n";

    // This is the first release of pgBackRest that stores annotations with a backup.
    private static readonly Version Oldest = new(2, 41);

    /// <summary>The start of a shell command that runs pgBackRest from a member's data directory.
    /// Its text is the same on every host, so it can be part of the cluster's settings.</summary>
    public string CommandOfServers =>
        $"{Quoted(Program)} --config=\"$(pwd -P).pgraft/{MemberFiles.PgBackRest}/{FileName}\" "
        + $"--stanza={Stanza} {SpoolOptions($"\"$(pwd -P).pgraft\"/{MemberFiles.PgBackRest}")}";

    /// <summary>The start of a shell command that runs pgBackRest for a restored copy, which has
    /// another data directory than the member.</summary>
    public string CommandOfCopy =>
        $"{Quoted(Program)} --config={Quoted(ConfigFile)} --stanza={Stanza} "
        + "--pg1-path=\"$(pwd -P)\"";

    /// <summary>The restore_command of a restored copy. PostgreSQL takes an error for the end of
    /// the archive, so after one of the asynchronous process the file is fetched directly.
    /// </summary>
    public string RestoreCommandOfCopy =>
        $"{{ get() {{ {CommandOfCopy} {(Repo == 1 ? "" : $"--repo={Repo} ")}\"$@\" "
        + $"archive-get %f %p; }}; get {SpoolOptions(Quoted(Directory))} "
        + "|| { [ $? != 1 ] && get; }; }";

    /// <summary>The lines of the configuration that describe the repository, or null if none is
    /// configured.</summary>
    public string? Options =>
        Files.Read(ConfigFile).Split([UsersOptions, OwnOptions], StringSplitOptions.None)
            is [_, var options, _] ? options : null;

    /// <summary>The variables with which pgBackRest logs in to the server.</summary>
    public string[] Login { get; init; } = [];

    /// <summary>The repository, 1 or 2, for the commands that work on one. WAL is archived in all
    /// of them, and with 1 it is fetched from any.</summary>
    public int Repo { get; init; } = 1;

    /// <summary>Gets each warning as one line, when pgBackRest has ended.</summary>
    public Action<string>? Warn { get; init; }

    /// <summary>Gets the part of a backup or a restore that is done, from 0 to 1.</summary>
    public Action<double>? Progress { get; init; }

    /// <summary>The postmaster's task sets it, so that a stop of the server ends
    /// pgBackRest.</summary>
    public IToolRunner? Runner { get; init; }

    /// <summary>Each use runs the program.</summary>
    public Version Version => VersionIn(Programs.Run(Program, "version"));

    /// <summary>The defaults of the present configuration.</summary>
    public Tuning Tuning => new(
        Files.Read(ConfigFile).Split(UsersOptions)[^1].Replace(Synchronous, OwnOptions),
        Files.Read(ConfigFile).Contains(TunedMark, StringComparison.Ordinal),
        Environment.ProcessorCount);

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
        return VersionIn(line) >= Oldest
            ? program
            : throw new CommandException(
                ExitCode.Failed, $"{program} is \"{line}\"", $"Install {Oldest} or later.");
    }

    /// <summary>Whether an archive_command is one that pgraft has set.</summary>
    public static bool IsIn(string command) =>
        command.Contains($".pgraft/{MemberFiles.PgBackRest}/{FileName}", StringComparison.Ordinal);

    /// <summary>Returns the path of pgBackRest in a command that begins with
    /// <see cref="CommandOfServers"/>, and null for any other.</summary>
    public static string? ProgramIn(string command) =>
        IsIn(command) && command.Split("' --config=") is [['\'', .. var quoted], _]
            ? quoted.Replace(@"'\''", "'").Replace("%%", "%")
            : null;

    /// <param name="options">The lines that describe the repository.</param>
    /// <param name="ofHost">Further lines, which apply only to this host.</param>
    /// <param name="isTuned">See <see cref="Data.Tuning"/>.</param>
    public void Configure(string options, string ofHost = "", bool isTuned = false)
    {
        var tuning = new Tuning(options + OwnOptions + ofHost, isTuned, Environment.ProcessorCount);
        string text = "# pgraft writes this file. \"pgraft backup setup\" changes it.\n"
            + $"{(isTuned ? TunedMark : "")}{tuning.Lines}"
            + $"{UsersOptions}{options}{Synchronous}lock-path={Directory}\nspool-path={Directory}\n"
            + $"log-level-file=off\nstart-fast=y\n{ofHost}";
        var (scriptFile, script) =
            ($"{Directory}/{Spool.ScriptName}", Spool.ScriptFor(tuning, text));
        if (Files.TryRead(ConfigFile) != text || Files.TryRead(scriptFile) != script)
        {
            // Several jobs may find the same change at once.
            Files.CreateDirectory(Directory);
            using var exclusive = Wait.Get(
                new(isJson: false), TimeSpan.FromMinutes(1),
                () => FileLock.TryTake($"{Directory}/configuration.lock")
                    ?? throw new CommandException(ExitCode.Unavailable, $"{ConfigFile} is locked"));
            Files.WritePrivate(ConfigFile, text);
            Files.WritePrivate(scriptFile, script);
        }
    }

    // With a wrong passphrase, pgBackRest quotes raw bytes in its JSON.
    public JsonNode Ask(params string[] arguments) => JsonNode.Parse(
        string.Concat(Run([.. arguments, "--output=json"]).Select(c => c < ' ' ? ' ' : c)))!;

    /// <summary>Runs pgBackRest, and returns its standard output.</summary>
    public string Run(params string[] arguments) => RunThrough([Program], arguments);

    /// <summary>Copies a file of the repository, which need not be text.</summary>
    public void Get(string path, string file) =>
        RunThrough(["/bin/sh", "-c", "exec \"$@\" >\"$0\"", file, Program], ["repo-get", path]);

    private string RunThrough(string[] command, string[] arguments)
    {
        if (!File.Exists(Program))
        {
            throw new CommandException(
                ExitCode.Failed, $"{Program} is not installed", "Install the package pgbackrest.");
        }

        var log = new ToolLog(Progress);
        var result = TryRun(new(
            "pgBackRest",
            [
                .. command[1..],
                $"--config={ConfigFile}", $"--stanza={Stanza}", "--log-level-console=off",
                $"--log-level-stderr={(Progress is null ? "warn" : "detail")}",
                "--no-log-timestamp", .. RepoOptions(arguments), .. arguments,
            ])
        {
            Path = command[0],
            Environment =
            [
                .. Environment.GetEnvironmentVariables().Keys.Cast<string>()
                    .Where(name => name.StartsWith("PGBACKREST_", StringComparison.Ordinal)),
                .. Login,
            ],
            HasAnswer = true,
            TakesLine = log.Take,
            SilenceLimit = TimeSpan.FromMinutes(arguments[0] is "info" or "archive-get" ? 1 : 15),
        });
        string answer = log.TakeLeading(result.Output);
        log.Warnings.ForEach(warning => Warn?.Invoke(warning));

        // pgBackRest only warns of a misspelt option. That counts as a failure here, because the
        // option might be the one for encryption.
        var invalid = log.Warnings.FindAll(line => line.Contains("contains invalid option"));
        string? problem = invalid is [_, ..] ? string.Join("; ", invalid.Distinct())
            : result.Status == 0 ? null
            : log.Error ?? $"it has ended with status {result.Status}";

        // Why it finds no primary is only among its warnings.
        string? cause = log.Warnings.Find(line => line.Contains("unable to check pg"));
        return problem is null ? answer : throw new CommandException(
            ExitCode.Failed, $"pgBackRest has failed: {problem}",
            cause?.Contains("VersionNotSupported") == true ? InstallNewer : null, cause);
    }

    private (int Status, string Output) TryRun(Tool tool)
    {
        if (Runner is null)
        {
            var result = Programs.TryRun(
                tool.Path!, tool.Arguments, isProgress: tool.TakesLine,
                variables: tool.Environment);
            return (result.Status, result.Output);
        }

        try
        {
            return (0, Runner.Run(tool));
        }
        catch (ToolException e)
        {
            _ = tool.TakesLine!($"ERROR: {e.Message}");
            return (1, "");
        }
    }

    private static Version VersionIn(string line) =>
        Version.TryParse(line.Split(' ')[^1].Replace("dev", ""), out var version) ? version : new();

    private static string SpoolOptions(string directory) =>
        $"$(sh {directory}/{Spool.ScriptName} %p 2>/dev/null)";

    private string[] RepoOptions(string[] arguments) =>
        arguments[0] is "info" or "repo-ls" or "repo-get" or "repo-put" or "repo-rm" or "backup"
            or "expire" or "restore" or "annotate" or "verify"
        || (arguments[0] == "archive-get" && Repo != 1)
            ? [$"--repo={Repo}"]
            : [];

    // Percent signs are doubled, because PostgreSQL expands them in archive_command and
    // restore_command.
    private static string Quoted(string word) =>
        $"'{word.Replace("'", @"'\''").Replace("%", "%%")}'";
}

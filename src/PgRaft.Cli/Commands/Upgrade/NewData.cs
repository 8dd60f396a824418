// The data directory that pg_upgrade fills, or only checks. It is inside the old data directory, so
// that hard links work, and has a name that backups skip.
//
// The servers that pg_upgrade starts do not load pgraft: they are no members, and must commit
// without a permit. They have all other settings, so one that the new version refuses shows here.
// Threading: one thread. Failure: CommandException with what pg_upgrade has found.
using System.Diagnostics;
using System.Text.RegularExpressions;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal sealed partial class NewData(Sides sides, TimeSpan stallLimit, Output output)
{
    public const string DirectoryName = $"{DataNames.Unsaved}pgraft.upgrade";

    /// <summary>With its control file under this name, no server starts on the old data.</summary>
    public const string DisabledControl = $"{ControlFile.Name}.old";

    private const int FirstWithChecksums = 18;
    private const int FirstWithoutRadius = 19;
    private const int ShownLines = 12;

    private const string Facts = """
        SELECT pg_encoding_to_char(encoding) AS encoding, datcollate, datctype,
            (SELECT rolname FROM pg_roles WHERE oid = 10) AS superuser,
            current_setting('data_checksums')::boolean AS has_checksums,
            current_setting('data_directory_mode') <> '0700' AS has_group,
            pg_size_bytes(current_setting('wal_segment_size')) >> 20 AS segment_mb,
            current_setting('shared_preload_libraries') AS libraries
        FROM pg_database WHERE datname = 'template0'
        """;

    private static readonly string Settings = $"""
        SELECT name, {Session.Base64Of("setting")} AS bytes
        FROM pg_file_settings WHERE name <> '' ORDER BY seqno
        """;

    private string _superuser = "";
    private string _libraries = "";

    public string Directory => $"{sides.Old.Data}/{DirectoryName}";

    private LocalServer OldServer => sides.Old.Server;

    // pg_upgrade works here, and leaves its scripts here.
    private string Scripts => $"{Directory}/scripts";

    private string Rules => $"{Directory}/pg_hba.conf";

    private string[] Variables => OwnConnections.ToolVariables(sides.Old.Major);

    // The places of the new WAL and tablespaces. Their number is a hash that stands where a
    // member's copy has its node id, and a join's copy a random number, so the names do not
    // collide.
    private Places Places => new(
        sides.Old.Data, $"{sides.Hash}",
        name => name.StartsWith($"PG_{sides.New.Major}_", StringComparison.Ordinal));

    /// <summary>Tries the upgrade beside the running server, and leaves nothing behind.</summary>
    /// <param name="local">A superuser's session on it.</param>
    /// <param name="transfer">How pg_upgrade would transfer the files. The trial checks that the
    /// file system supports it.</param>
    /// <returns>How long pg_upgrade will need for its checks and for the schemas.</returns>
    public TimeSpan Try(Session local, Transfer transfer)
    {
        Remove();
        try
        {
            Create(local, isTrial: true);
            var check = Stopwatch.StartNew();
            RunTool(
                transfer, sides.Old.Data, "--check", $"--old-port={local.Server.Port}",
                $"--new-port={(local.Server.Port == 50432 ? 50433 : 50432)}");
            check.Stop();
            if (BackupPlan.Read(OldServer, local) is { } backups)
            {
                TryBackupTool(backups.Program);
            }

            // Only the primary rehearses the restore of the schemas, because a standby has the same
            // ones.
            return check.Elapsed + (local.IsTrue("pg_is_in_recovery()")
                ? TimeSpan.Zero
                : new Rehearsal(sides.New, Directory, OldServer.Home, _superuser, Variables)
                    .Run(local));
        }
        finally
        {
            Remove();
        }
    }

    /// <param name="local">A superuser's session on the old server.</param>
    /// <param name="isTrial">Whether the directory is only for a trial, and so need not be flushed
    /// to disk.</param>
    public void Create(Session local, bool isTrial)
    {
        var facts = local.Rows(Facts).FirstOrDefault() ?? throw new CommandException(
            ExitCode.Refused, "pg_upgrade needs the database template0, which this server lacks",
            "Create it again, or move the data with pg_dumpall.");
        RequireKnownLogins(local);
        _superuser = (string)facts["superuser"]!;
        _libraries = string.Join(',', Libraries.OfUser((string)facts["libraries"]!)
            .Select(name => name.Trim('"').Replace("$libdir/", "")));
        if ($"{sides.Old.Data}{sides.Old.Config}{_libraries}".AsSpan().ContainsAny("'\"$`\\"))
        {
            throw new CommandException(
                ExitCode.Refused,
                "pg_upgrade cannot take quotes, \"$\" or \"\\\" in this server's paths",
                "Rename its directories, or the entries of shared_preload_libraries.");
        }

        var wal = isTrial ? null : Places.Of(sides.Old.Data).Find(place => place.IsWal);
        string?[] options =
        [
            $"--pgdata={Directory}", $"--username={_superuser}", "--auth=trust",
            $"--encoding={facts["encoding"]}", "--locale=C", $"--lc-collate={facts["datcollate"]}",
            $"--lc-ctype={facts["datctype"]}", $"--wal-segsize={facts["segment_mb"]}",
            (bool)facts["has_checksums"]! ? "--data-checksums"
                : sides.New.Major >= FirstWithChecksums ? "--no-data-checksums" : null,
            (bool)facts["has_group"]! ? "--allow-group-access" : null,
            isTrial ? "--no-sync" : null,
            wal is null ? null : $"--waldir={Places.ChooseNew(wal.Path, isWal: true, [wal])}",
        ];
        sides.New.Installation.Run(new("initdb", [.. options.OfType<string>()]));
        Configure(local);
        Files.CreateDirectory(Scripts);
    }

    /// <summary>Runs pg_upgrade, after <see cref="Create"/> and with the old server stopped. It
    /// then disables the old server, which would otherwise take writes that the new one
    /// lacks.</summary>
    /// <param name="transfer">How pg_upgrade transfers the files.</param>
    /// <param name="savesDifference">Whether standbys are to link their files.</param>
    /// <returns>How long pg_upgrade itself has taken.</returns>
    public TimeSpan Fill(Transfer transfer, bool savesDifference)
    {
        DifferenceWriter? writer = null;
        if (savesDifference)
        {
            TryForStandbys(() => writer = new(
                sides.Old.Data, sides.Old.Major,
                Checkpoint.Of(ReadShutDown(sides.Old, sides.Old.Data))));
        }

        // pg_upgrade would flush each file by itself, which takes long for thousands of tables.
        var clock = Stopwatch.StartNew();
        RunTool(
            transfer, sides.Old.Config, $"--jobs={Environment.ProcessorCount}", "--no-sync",
            $"--old-options=-c shared_preload_libraries='{_libraries}' -c hba_file='{Rules}' "
                + "-c logging_collector=off");
        clock.Stop();
        TryForStandbys(
            () => writer?.Save(Directory, sides.New.Major, ReadShutDown(sides.New, Directory)));
        Places.Flush(Directory);
        Disable(sides.Old.Data);
        return clock.Elapsed;
    }

    /// <summary>Takes back all that <see cref="Create"/> and <see cref="Fill"/> have done. The old
    /// data is unharmed, as long as the new server has only been started by pg_upgrade.</summary>
    public void Discard()
    {
        Remove();
        if (OldServer.ListOfPostmaster("cmdline", '\0').Contains("-b"))
        {
            sides.Old.Installation.Run(new("pg_ctl", "stop", "--mode=fast", "-D", sides.Old.Data));
        }

        Places.Of(sides.Old.Data).Where(place => !place.IsWal).ToList().ForEach(Places.Empty);
        Enable(sides.Old.Data);
    }

    /// <summary>Keeps any server from starting on old data.</summary>
    public static void Disable(string data)
    {
        if (Files.Exists($"{data}/{ControlFile.Name}"))
        {
            Files.Rename($"{data}/{ControlFile.Name}", $"{data}/{DisabledControl}");
        }

        Libc.SyncDirectory($"{data}/global");
    }

    /// <summary>Lets a server start on old data again.</summary>
    public static void Enable(string data)
    {
        if (Files.Exists($"{data}/{DisabledControl}"))
        {
            Files.Rename($"{data}/{DisabledControl}", $"{data}/{ControlFile.Name}");
        }
    }

    /// <summary>Moves the upgraded data into the new server's data directory, which has no data
    /// yet.</summary>
    public void Place()
    {
        if (Files.TryRead($"{Scripts}/update_extensions.sql") is { } script)
        {
            Files.WritePrivate($"{sides.Directory}/update_extensions.sql", script);
        }

        System.IO.Directory.SetCurrentDirectory(sides.New.Data);
        Exchange.Move(
            Directory, sides.New.Data, name => Exchange.IsData(name) || name == Difference.Name);
        Disk.MakeDirectory($"{sides.New.Data}/pg_stat_tmp");
        Files.Delete(Directory);
    }

    private static ControlFile ReadShutDown(Side side, string data) =>
        ControlFile.Read(side.Installation, data) is { IsShutDown: true } control
            ? control
            : throw new IOException($"PostgreSQL {side.Major} has not shut down cleanly");

    // The servers of pg_upgrade have other login rules, so only the upgraded one would fail.
    private void RequireKnownLogins(Session local)
    {
        if (sides.New.Major >= FirstWithoutRadius
            && local.IsTrue("EXISTS (SELECT FROM pg_hba_file_rules WHERE auth_method = 'radius')"))
        {
            throw new CommandException(
                ExitCode.Refused,
                $"a login rule uses RADIUS, which PostgreSQL {sides.New.Major} does not have",
                "Give it another method, with \"pgraft hba\" or in this server's pg_hba.conf.");
        }
    }

    // The upgrade does not depend on this work, because standbys can copy the database.
    private void TryForStandbys(Action work)
    {
        try
        {
            work();
        }
        catch (IOException e)
        {
            Disk.Remove($"{Directory}/{Difference.Name}");
            output.Step("Warning", $"all other servers must copy the database: {e.Message}");
        }
    }

    // If an earlier run of this program was killed, its pg_upgrade may still be at work here.
    private void Remove()
    {
        Wait.For(output, stallLimit, () => Processes.All()
            .Where(pid => Files.IsSameFile(Processes.DirectoryOf(pid), Scripts))
            .Select(pid => $"process {pid} of an earlier pg_upgrade still runs").FirstOrDefault());
        if (new LocalServer(Directory, Directory).Postmaster is not null)
        {
            sides.New.Installation.Run(new("pg_ctl", "stop", "--mode=immediate", "-D", Directory));
        }

        Places.Of(Directory).Where(p => p.IsWal && Places.IsOfCopy(p)).ToList()
            .ForEach(Places.Empty);
        Files.Delete(Directory);
    }

    private void Configure(Session local)
    {
        (string Name, string Value)[] own =
        [
            ("data_directory", Directory), ("hba_file", Rules),
            ("ident_file", $"{Directory}/pg_ident.conf"),
            ("external_pid_file", $"{Directory}/external.pid"),
            ("shared_preload_libraries", _libraries), ("ssl", "off"), ("archive_mode", "off"),
            ("synchronous_standby_names", ""), ("logging_collector", "off"),
            ("log_destination", "stderr"), ("huge_pages", "off"), ("shared_buffers", "128MB"),
        ];
        var settings = local.Rows(Settings)
            .Select(row => (
                Name: (string)row!["name"]!,
                Value: RawText.Decode(Convert.FromBase64String((string)row["bytes"]!))))
            .Where(s => sides.Debian is null || s.Name != DebianClusters.ObsoleteSetting);
        Files.WritePrivate(
            $"{Directory}/postgresql.conf",
            string.Concat(settings.Concat(own).Select(s => ConfigText.Line(s.Name, s.Value))));
        if (sides.New.Installation.TrySetting(new(Directory, Directory), "port")
            is { Status: not 0 } refusal)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"PostgreSQL {sides.New.Major} does not accept this server's settings",
                "Take them out of its files, or use \"pgraft config unset\".",
                refusal.Errors);
        }
    }

    // An old release of pgBackRest does not know the control file of a new PostgreSQL.
    private void TryBackupTool(string program)
    {
        var tool = new PgBackRest(program, $"{Directory}/pgbackrest");
        tool.Configure($"repo1-path={tool.Directory}/repo\n", $"pg1-path={Directory}\n");
        try
        {
            tool.Run("stanza-create", "--no-online");
        }
        catch (CommandException e)
        {
            throw new CommandException(
                ExitCode.Refused, $"{program} cannot back up PostgreSQL {sides.New.Major}",
                PgBackRest.InstallNewer, e.Message);
        }
    }

    private void RunTool(Transfer transfer, string oldDirectory, params string[] options)
    {
        var result = Programs.TryRun(
            "env",
            [
                $"--chdir={Scripts}", sides.New.Installation.PathOf("pg_upgrade"),
                $"--old-bindir={sides.Old.Programs}", $"--new-bindir={sides.New.Programs}",
                $"--old-datadir={oldDirectory}", $"--new-datadir={Directory}",
                $"--username={_superuser}", $"--socketdir={OldServer.Home}",
                .. transfer == Transfer.Copy ? [] : (string[])[$"--{transfer}".ToLowerInvariant()],
                .. options,
            ],
            variables: Variables);
        if (result.Status != 0)
        {
            throw new CommandException(
                ExitCode.Refused, $"pg_upgrade cannot upgrade to PostgreSQL {sides.New.Major}",
                "Correct what it names, and run the same command again.",
                Findings($"{result.Output}\n{result.Errors}"));
        }
    }

    // The message quotes the report files that pg_upgrade names, because they are removed with the
    // directory.
    private string Findings(string text)
    {
        var files = ReportFile().Matches(text).Select(file => file.Value).Distinct().SelectMany(
            file => Excerpt(Files.Read($"{Directory}/{file}").Split('\n')));
        string[] lines = text.Split('\n');
        int lastPassed = Array.FindLastIndex(lines, line => line.TrimEnd() is [.., ' ', 'o', 'k']);
        return string.Join(
            '\n', lines.Skip(lastPassed + 1).Concat(files).Where(line => line.Trim() != ""));
    }

    // The excerpt begins at the error if there is one, because a long statement may follow it and
    // fill the last lines.
    private static IEnumerable<string> Excerpt(string[] lines) =>
        Array.FindIndex(lines, line => line.Contains("ERROR:") || line.Contains("FATAL:"))
            is >= 0 and var error
            ? lines.Skip(error).Take(ShownLines)
            : lines.TakeLast(ShownLines);

    [GeneratedRegex(@"pg_upgrade_output\.d/[\w./]+\.(txt|log)")]
    private static partial Regex ReportFile();
}

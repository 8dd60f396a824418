// A backup that is restored into a directory, and recovered there as a server that is harmless: it
// has no port, archives nothing, and has tablespaces of its own. It loads the user's libraries, but
// has no room for a background worker, so none of their jobs runs, and no subscription. Its own
// configuration is in the directory, so it stays harmless whoever starts it.
// Threading: one thread. Failure: CommandException. Each method can be repeated, except Fetch.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal sealed class RestoredCopy(
    string directory, PgBackRest tool, Installation installation, Output output)
{
    // With this setting, ordinary event triggers do not fire. One that refuses DDL could not be
    // switched off in a backup, and one that reports DDL would do so in production's name.
    private const string NoTriggers = "session_replication_role=replica";

    private static readonly string[] ConfigFiles =
        ["postgresql.conf", "postgresql.auto.conf", "pg_hba.conf", "pg_ident.conf"];

    // Prepared transactions come back only if there is as much room for them as before.
    private static readonly (string Name, string Label)[] Limits =
    [
        ("max_prepared_transactions", "max_prepared_xacts setting"),
        ("max_locks_per_transaction", "max_locks_per_xact setting"),
        ("track_commit_timestamp", "track_commit_timestamp setting"),
    ];

    // Replaying one WAL record, or the checkpoint at the end, may take this long.
    private static readonly TimeSpan StallLimit = TimeSpan.FromHours(1);

    private readonly LocalServer _server = new(directory, directory);

    /// <summary>This host's server of the same database, if it is known to have one.</summary>
    public LocalServer? Beside { get; init; }

    /// <summary>See <see cref="CopyTablespaces"/>.</summary>
    public Places? Places { get; init; }

    public CopyLibraries Preloaded => field ??= new(_server, installation, output);

    public ClusterFiles ClusterFiles => new(directory);

    public ServerControl Control => new(_server, installation, new([], LogFile, [], null));

    public int? Postmaster => _server.Postmaster;

    private CopyTablespaces Tablespaces => new(directory, Places);

    private string LogFile => $"{ClusterFiles.Directory}/recovery.log";

    private string Originals => $"{ClusterFiles.Directory}/original";

    /// <summary>Turns the result of <see cref="Replay"/> into words that say how far the restore
    /// has come.</summary>
    public static string TextOf(JsonObject end) => end["last_commit_at"] is { } time
        ? $"the commits until {TextTable.Time(time)}"
        : end["backup"] is { } label ? $"the data of backup {label}, and no later commit"
        : "the restored data";

    /// <summary>Fetches the backup into the directory, which must be empty or missing.</summary>
    public void Fetch(Recovery recovery)
    {
        output.Step("Restore", recovery.Text);
        Files.CreateDirectory(directory);
        (tool with { Progress = new Estimate(output, "Restore").Show }).Run(
        [
            "restore", $"--pg1-path={directory}", $"--set={recovery.Label}", "--type=none",
            .. Tablespaces.Map(tool, recovery.Label),
        ]);
        Tablespaces.Fence();
        Files.CreateDirectory(Originals);
        foreach (string name in ConfigFiles)
        {
            Files.Write($"{directory}/{name}", Files.Exists($"{directory}/{name}")
                ? Files.ReadBytes($"{directory}/{name}") : [], Files.OwnerOnly);
            Files.Rename($"{directory}/{name}", $"{Originals}/{name}");
        }

        Files.Delete($"{directory}/standby.signal");
        Files.WritePrivate($"{directory}/pg_hba.conf", "local all all trust\n");
        Files.WritePrivate($"{directory}/pg_ident.conf", "");
        Files.WritePrivate($"{directory}/recovery.signal", "");
    }

    /// <summary>Replays the WAL, and returns where the recovery has ended. The server is left
    /// running, on a timeline of its own.</summary>
    /// <param name="recovery">The timeline and the target of the recovery.</param>
    /// <param name="keepsWal">Whether the server keeps its new WAL, so that <see cref="Archive"/>
    /// can archive it later.</param>
    public JsonObject Replay(Recovery recovery, bool keepsWal)
    {
        Recover(recovery, keepsWal);
        Tablespaces.Release();
        using var session = Open();
        var end = session.Row("""
            SELECT pg_walfile_name(pg_current_wal_lsn()) AS segment,
                pg_last_xact_replay_timestamp() AS last_commit_at
            """);
        uint timeline = Wal.TimelineOf((string)end["segment"]!)!.Value;
        Files.Edit($"{directory}/{Wal.Directory}/{timeline:X8}.history", Wal.WithoutUnreached);
        ulong lsn = Wal.ReadHistory(directory, timeline)[^1].Lsn;
        if (recovery.HasGap(lsn, ControlFile.Read(installation, directory)!.SegmentBytes))
        {
            throw new CommandException(
                ExitCode.Failed,
                $"the recovery has ended at {Wal.Format(lsn)}, but the archive continues to "
                    + recovery.LastSegment,
                "A file of WAL is missing or damaged, and later commits would be lost. If it "
                    + "cannot be found, restore with --accept-loss.");
        }

        foreach (var row in session.Rows("SELECT datname FROM pg_database WHERE datconnlimit = -2"))
        {
            output.Step(
                "Warning",
                $"the database {row!["datname"]} was being dropped then; go further back");
        }

        LaterState.Take(session, directory, timeline, tool, recovery.Archive!);
        end.Remove("segment");
        (end["backup"], end["end_lsn"]) = (recovery.Label, Wal.Format(lsn));
        Preloaded.Write(Beside);
        return end;
    }

    /// <summary>Starts the recovered server again with further settings, and opens a session for
    /// pgraft's changes. The server keeps its WAL for the archive.</summary>
    public Session Reopen(params (string Name, string? Value)[] settings)
    {
        Control.Stop();
        Configure([("archive_mode", "on"), .. settings]);

        // A restore that release 1.3 has begun has no libraries yet.
        if (!Files.Exists(_server.AutoConf))
        {
            Preloaded.Write(Beside);
        }

        Start();
        var session = Open();
        session.AllowWrites();
        session.Execute($"SET {NoTriggers}");
        return session;
    }

    /// <summary>Checks the running server with pg_amcheck, and checks that the cluster's files can
    /// be read.</summary>
    public void Check()
    {
        _ = ClusterFiles.ReadSettings();
        _ = Files.ReadBytes(ClusterFiles.State);
        using var session = Open();
        installation.Run(new Tool(
            "pg_amcheck", "--all", "--install-missing", $"--host={directory}",
            $"--port={session.Server.Port}", $"--username={session.Value("current_user")}")
        {
            Environment = OwnConnections.ToolVariables(_server.Major!.Value, $"-c {NoTriggers}"),
        });
    }

    public void Remove()
    {
        if (_server.Postmaster is not null)
        {
            installation.Run(new Tool("pg_ctl", "stop", "--mode=immediate", "-D", directory));
        }

        Tablespaces.Remove();
        Files.Delete(directory);
    }

    public Session Open() => Session.OpenLocal(_server, Session.Patient);

    /// <summary>Removes the settings of the recovery from a copy that will not become a member, so
    /// that it no longer needs the repository. It stops the server, once that has shown that it
    /// starts without them.</summary>
    public void Detach()
    {
        Reopen(("archive_mode", "off")).Dispose();
        Control.Stop();
    }

    /// <summary>Archives the server's new timeline, which thereby becomes the highest in the
    /// repository, and stops the server.</summary>
    /// <param name="change">What is done in the database before that.</param>
    public void Archive(Action<Session> change)
    {
        using (var session = Reopen(("archive_command", $"{tool.CommandOfCopy} archive-push %p")))
        {
            change(session);
            session.Value("pg_switch_wal()");
        }

        Wait.For(output, TimeSpan.FromMinutes(2), () =>
            Files.Names($"{directory}/{Wal.Directory}/archive_status")
                .Where(name => Path.GetExtension(name) == ".ready").Min() is { } waiting
                ? $"{Path.GetFileNameWithoutExtension(waiting)} is not archived yet; see {LogFile}"
                : null);
        Control.Stop();
    }

    /// <summary>Gives the stopped server the configuration files of the backup again.</summary>
    public void PutConfigurationBack()
    {
        foreach (string name in Files.Names(Originals))
        {
            Files.Rename($"{Originals}/{name}", $"{directory}/{name}");
        }

        // Fetch has created empty files for those that the backup lacks, as it does on Debian,
        // which keeps them outside the data directory.
        foreach (string name in ConfigFiles.Where(n => Files.Find($"{directory}/{n}")?.Size == 0))
        {
            Files.Delete($"{directory}/{name}");
        }
    }

    private void Recover(Recovery recovery, bool keepsWal)
    {
        // Without hot standby, no limit that was raised after the backup stops the recovery.
        Configure(
        [
            ("hot_standby", "off"), ("archive_mode", keepsWal ? "on" : "off"),
            ("restore_command", tool.RestoreCommandOfCopy),
            ("recovery_target_timeline", $"{recovery.Timeline}"),
            ("recovery_target_action", "promote"), ("recovery_target_name", recovery.Point),
            ("recovery_target", recovery.LastRecord == 0 ? "immediate" : null),
            ("recovery_target_lsn", recovery.LastRecord is > 0 and { } at ? Wal.Format(at) : null),
        ]);
        Preloaded.Write(Beside);

        // PostgreSQL takes the first number above the followed timeline that has no history file.
        // Empty files make it pass over the numbers that the archive lacks.
        List<string> placeholders = [];
        for (uint each = Math.Max(recovery.Timeline, 2); each <= recovery.HighestTimeline; each++)
        {
            placeholders.Add($"{directory}/{Wal.Directory}/{each:X8}.history");
            Files.WritePrivate(placeholders[^1], Files.Read(placeholders[^1]));
        }

        try
        {
            Start(ProgressOf(recovery));
        }
        catch (CommandException) when (Files.Read(LogFile).Contains("before configured recovery"))
        {
            throw new CommandException(
                ExitCode.Failed, "the archived WAL ends before that target",
                recovery.Point is null
                    ? "A file of WAL is damaged, or the repository has failed meanwhile."
                    : "Check the name. For a point before the newest backup, name an older one "
                        + "with --backup, and for one of an earlier generation, --generation.",
                string.Join('\n', Files.Read(LogFile).Split('\n').TakeLast(12)));
        }

        placeholders.FindAll(path => Files.Find(path)?.Size == 0).ForEach(Files.Delete);
    }

    // Each repetition has one obstacle less, so they come to an end.
    private void Start(Func<string, string>? progress = null)
    {
        try
        {
            Control.Start();
            Wait.For(output, StallLimit, () => WhyNotReady(progress));
        }
        catch (CommandException)
        {
            string log = Files.Read(LogFile);
            if (!Preloaded.LeaveOutMissing(log) && !Tablespaces.AdmitNew(log, Beside, installation))
            {
                throw;
            }

            Start(progress);
        }
    }

    private void Configure((string Name, string? Value)[] settings)
    {
        var control = ControlFile.Read(installation, directory)
            ?? throw new CommandException(ExitCode.Failed, "the backup's control file is damaged");
        (string Name, string? Value)[] all =
        [
            ("listen_addresses", ""), ("unix_socket_directories", "."),
            ("unix_socket_permissions", "0700"), ("port", "5432"),
            ("max_worker_processes", "0"), ("max_logical_replication_workers", "0"),
            ("max_replication_slots", "100"), ("wal_log_hints", "on"), ("lc_messages", "C"),
            ("wal_level", control.Field("wal_level setting")), ("autovacuum", "off"),
            .. Limits.Select(limit => (limit.Name, control.Field(limit.Label))), .. settings,
        ];
        Files.WritePrivate(
            $"{directory}/postgresql.conf",
            $"# Written by pgraft restore. The files of the backup are in {Originals}.\n"
                + string.Concat(all.Where(s => s.Value is not null)
                    .Select(s => ConfigText.Line(s.Name, s.Value!))));
    }

    // Where a restore point lies is not known, so there is no estimate for one.
    private Func<string, string> ProgressOf(Recovery recovery)
    {
        ulong size = ControlFile.Read(installation, directory)!.SegmentBytes;
        double? last = recovery.Point is not null ? null
            : recovery.LastRecord ?? Wal.EndOfSegment(recovery.LastSegment ?? "", size);
        var (estimate, first) = (new Estimate(output, "Replay"), (ulong?)null);
        return file => Wal.EndOfSegment(file, size) - size is not { } at ? "recovering"
            : last - (first ??= at) is > 0 and double all
                ? $"recovering {file}, {estimate.TextOf(((double)at - first.Value) / all)}"
                : $"recovering {file}";
    }

    // The log names each file that the recovery has fetched.
    private string? WhyNotReady(Func<string, string>? progress)
    {
        _ = _server.Postmaster ?? throw new CommandException(
            ExitCode.Failed, "the recovery has failed",
            detail: string.Join('\n', Files.Read(LogFile).Split('\n').TakeLast(10)));
        string file = Files.Read(LogFile).Split("restored log file ")[^1].Split(' ')[0].Trim('"');
        return Files.Read($"{directory}/postmaster.pid").Contains("\nready") ? null
            : progress?.Invoke(file) ?? "the copy starts";
    }
}

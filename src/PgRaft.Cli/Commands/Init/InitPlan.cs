// Whether a server can begin a cluster, and which of its settings have to change for that.
// Threading: one thread. Failure: CommandException, before anything is changed.
using System.Globalization;
using System.Net;
using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed class InitPlan(
    SetupOptions options, LocalServer server, Installation installation, Output output)
{
    /// <summary>An SQL condition that is true if the server has loaded pgraft.</summary>
    public const string IsLoaded = "EXISTS (SELECT FROM pg_settings WHERE name = 'pgraft.port')";

    private const int Senders = 10;
    private const int Workers = 8;
    private const string ByAdopt = "Use \"pgraft adopt\"; see adopt.md.";

    // The changes in the files that a restart would bring into force, and the lines with errors.
    // This leaves out the settings that init changes itself, and pgraft as one more library. $1
    // says whether the command line is used again, and so keeps overriding the files.
    private const string Pending = """
        SELECT name, format('line %s of %s: %s', sourceline, sourcefile,
            coalesce(name || ' = ' || setting, error)) AS place
        FROM pg_file_settings WHERE error IS NOT NULL AND (name IS NULL
            OR NOT (name = 'shared_preload_libraries'
                AND string_to_array(replace(setting, ' ', ''), ',') <@ string_to_array(
                    replace(current_setting('shared_preload_libraries'), ' ', '') || ',pgraft',
                    ','))
            AND NOT ($1::boolean
                AND name IN (SELECT name FROM pg_settings WHERE source = 'command line'))
            AND name NOT IN ('listen_addresses', 'wal_level', 'wal_log_hints', 'hot_standby',
                'max_wal_senders', 'max_replication_slots', 'max_worker_processes'))
        """;

    // $1 has the names of the settings that say which member a server is.
    private const string MemberSettings = """
        SELECT format('line %s of %s: %s', sourceline, sourcefile, name) AS place
        FROM pg_file_settings WHERE lower(name) = ANY (string_to_array($1, ' '))
        UNION ALL SELECT 'the command line: ' || name FROM pg_settings
        WHERE source = 'command line' AND name = ANY (string_to_array($1, ' '))
        """;

    private const string RuleErrors = """
        SELECT format('line %s of %s: %s', line_number,
            coalesce(to_json(r) ->> 'file_name', current_setting('hba_file')), error) AS place
        FROM pg_hba_file_rules r WHERE error NOT LIKE 'hostssl%'
        """;

    // A server that has one of these files must not even be started.
    private static readonly (string File, string Problem, string Hint)[] Marks =
    [
        ("standby.signal", "this server is a standby", "Run \"pgraft init\" on the primary."),
        ("recovery.signal", "this server is being recovered", "Finish that first."),
        ("backup_label", "this data is a backup", "Recover it first."),
    ];

    private static readonly (string Condition, string Problem, string Hint)[] Obstacles =
    [
        ("current_setting('is_superuser') = 'off'", "this needs a superuser", "Set PGUSER to one."),
        (
            "NOT EXISTS (SELECT FROM pg_available_extension_versions "
                + "WHERE name = 'pgraft' AND version = '1.4')",
            "pgraft 1.4 is not installed for this PostgreSQL",
            "Install the package for its version."),
    ];

    /// <summary>Whether the plan is for "pgraft adopt". The server may then have standbys, and
    /// Patroni may have managed it.</summary>
    public bool Adopts { get; init; }

    /// <summary>Opens a superuser's session, and waits for it, because an interrupted run may have
    /// left the server starting.</summary>
    public Session Open() =>
        Wait.Get(output, options.StallLimit, () => Session.OpenLocal(server, Session.Patient));

    /// <summary>Does the same as <see cref="Open"/>, and creates the database postgres if it was
    /// dropped.</summary>
    public Session OpenOrCreate()
    {
        try
        {
            return Open();
        }
        catch (CommandException e) when (e.SqlState == PostgresErrorCodes.InvalidCatalogName)
        {
            using var other = Session.OpenLocal(server, Session.Patient, "template1");
            other.AllowWrites();
            other.Execute("CREATE DATABASE postgres");
            output.Step("Database", "postgres was missing, and is created for pgraft's own use");
            return Open();
        }
    }

    /// <summary>Checks the server, and saves the journal. A server that is down is started for the
    /// checks, and stopped again if it fails them.</summary>
    public Journal Begin()
    {
        SetupLock.RequireFit(server);
        var mark = Marks.FirstOrDefault(m => File.Exists($"{server.Data}/{m.File}"));
        if (mark.Problem is not null)
        {
            throw new CommandException(ExitCode.Refused, mark.Problem, mark.Hint);
        }

        if (Patroni.HasManaged(server) && !Adopts)
        {
            throw new CommandException(ExitCode.Refused, "Patroni manages this server", ByAdopt);
        }

        var launch = Patroni.LaunchOf(server);
        bool isRunning = server.Postmaster is not null;
        var membership = new Membership
        {
            Cluster = options.Name ?? "pgraft-cluster",
            SystemId = installation.SystemId(server.Data) ?? "",
            Major = server.Major!.Value,
            Member = PlanMember(launch),
            Launch = launch,
            Rules = ReplicationLogin.RulesFor(options.Networks),
        };
        var control = new ServerControl(server, installation, launch);
        if (!options.NoRestart || !isRunning)
        {
            control.RequireRights();
        }

        output.Confirm(
            "The server is down. Start it as a primary?", options.IsConfirmed || isRunning);
        control.Start();
        try
        {
            Check(membership, control, isRunning);
        }
        catch (CommandException) when (!isRunning)
        {
            control.Stop();
            throw;
        }

        SetupLock.Clear(server);
        var journal = new Journal(server, membership, new()
        {
            Verb = Adopts ? Adopt.Verb : Init.Verb,
            WasRunning = isRunning,
            Former = Adopts ? new(FormerRole.Primary) : null,
        });
        journal.Save();
        return journal;
    }

    /// <summary>Returns the settings for pgraft.conf. A setting of PostgreSQL is among them only if
    /// its present value would not do.</summary>
    public OrderedDictionary<string, string> Settings(Membership membership)
    {
        var configuration = new Configuration(server, installation, membership.Launch);
        var settings = membership.Member.Settings(server, membership.Cluster, configuration.HasTls);

        // No limit is set if a slot exists, because it could remove WAL that the slot needs.
        // "pgraft check" reports a missing limit.
        string slotLimit = Files.List($"{server.Data}/pg_replslot") is []
            ? $"{(new DriveInfo($"{server.Data}/pg_wal").AvailableFreeSpace / 2) >> 20}MB"
            : "-1";
        bool isPrimary = !Files.Exists($"{server.Data}/standby.signal");
        (string Name, Func<string, string> Change)[] needs =
        [
            ("shared_preload_libraries", WithPgraft), ("listen_addresses", membership.Member.AddTo),
            ("wal_level", level => level == "minimal" ? "replica" : level),
            ("wal_log_hints", _ => "on"), ("hot_standby", _ => "on"),
            ("restart_after_crash", _ => "on"), ("max_wal_senders", n => AtLeast(n, Senders)),
            ("max_replication_slots", n => AtLeast(n, Senders)),
            ("max_worker_processes", n => AtLeast(n, Workers)),
            ("max_slot_wal_keep_size", size => size == "-1" ? slotLimit : size),

            // The primary's list is emptied. Otherwise commits would wait for seconds after the
            // restart, until a standby connects again.
            ("synchronous_standby_names", names => isPrimary ? "" : names),
        ];
        foreach (var (name, change) in needs)
        {
            if (configuration.Current(name) is var present && change(present) != present)
            {
                settings[name] = change(present);
            }
        }

        return settings;
    }

    /// <summary>Checks the networks and the certificate of a cluster's first member.</summary>
    public void CheckAccess(LocalMember member)
    {
        var own = IPAddress.Parse(Network.AddressTowards(member.Server));
        if (options.Networks is [_, ..]
            && !options.Networks.Any(n => IPNetwork.Parse(n).Contains(own)))
        {
            throw new CommandException(
                ExitCode.Usage, $"--allow lacks this host's own address, {own}",
                "Name the networks of all members.");
        }

        if ((member.AuthorityFile ?? member.CertificateFile ?? member.KeyFile) is not null)
        {
            string authority = member.AuthorityFile ?? throw new CommandException(
                ExitCode.Usage, "a certificate of your own needs its authority", "Give --ca-file.");
            Secrets.Check(member, File.ReadAllText(authority));
        }
    }

    /// <summary>Checks that a restart brings these settings into force and no others, and tells the
    /// user what access they open.</summary>
    public void CheckChanges(
        Session session, Membership membership, OrderedDictionary<string, string> settings)
    {
        if (!options.NoRestart
            && session.Rows(Pending, !Patroni.HasManaged(server)) is [_, ..] pending)
        {
            throw new CommandException(
                ExitCode.Refused,
                "the restart would also change "
                    + string.Join(", ", pending.Select(row => row!["name"] ?? "a wrong line")),
                "The server may not start with that. Take these changes back, or, if they are "
                    + "meant, restart the server when you can watch it. Then run this again.",
                PlacesOf(pending));
        }

        RequireNoOverrides(session, settings);
        var member = membership.Member;
        output.Step(
            "Server",
            $"PostgreSQL {membership.Major} in {server.Data}, at {member.Server}; Raft "
                + $"port {member.RaftPort}");
        Exposure.Announce(
            session, settings.ContainsKey("listen_addresses") ? $"{member.Server}" : null,
            settings.ContainsKey("ssl"), options.AllowsTrust, output);
    }

    private static string PlacesOf(JsonArray rows) =>
        string.Concat(rows.Select(row => $"\n{row!["place"]}"));

    private static string WithPgraft(string libraries) =>
        ClusterSettings.ListsPgraft(libraries)
            ? libraries
            : $"{libraries.Trim()},pgraft".TrimStart(',');

    private static string AtLeast(string number, int least) =>
        $"{Math.Max(int.Parse(number, CultureInfo.InvariantCulture), least)}";

    private LocalMember PlanMember(Launch launch)
    {
        var member = LocalMember.Plan(
            options, options.Address ?? Network.OwnAddress(),
            server is { Postmaster: not null, Socket: { } running }
                ? running.Port
                : Endpoint.ParsePort(installation.Setting(server, "port", launch.Options)));
        CheckAccess(member);
        return member with { NodeId = 1 };
    }

    // Refuses if a needed setting is overridden on the command line, or by ALTER SYSTEM on a member
    // that is adopted. On other servers the operation takes over what ALTER SYSTEM has set.
    // Patroni's command line does not count, because it is not used again.
    private void RequireNoOverrides(Session session, OrderedDictionary<string, string> settings)
    {
        string[] Overridden(string query) =>
        [
            .. from row in session.Rows(query)
               let name = (string)row!["name"]!
               where settings.TryGetValue(name, out string? wanted)
                   && wanted != (string?)row["setting"]
               select name,
        ];

        bool isMember = Adopts && session.IsTrue(IsLoaded);
        string[] ofOptions = Patroni.HasManaged(server)
            ? []
            : Overridden("SELECT name, setting FROM pg_settings WHERE source = 'command line'");
        string[] altered = !isMember ? [] : Overridden(
            "SELECT lower(name) AS name, setting FROM pg_file_settings "
                + "WHERE sourcefile LIKE '%/postgresql.auto.conf' AND name IS NOT NULL");
        if (ofOptions.Length + altered.Length > 0)
        {
            throw new CommandException(
                ExitCode.Refused,
                "settings that have to change are set where pgraft does not write",
                isMember
                    ? "Move them to postgresql.conf, with the values that they have now."
                    : "Restart the server with these options, and run this again.",
                string.Concat(ofOptions.Select(n => $"\non the command line: -c {n}={settings[n]}")
                    .Concat(altered.Select(name => $"\nin postgresql.auto.conf: {name}"))));
        }
    }

    // Settings that only tune pgraft are no obstacle, nor is the library without a cluster.
    private void RequireNoCluster(Session session, IEnumerable<string> written)
    {
        var names = written.Where(name => name.StartsWith("pgraft.", StringComparison.Ordinal))
            .Concat(["pgraft.initial_cluster", "pgraft.replica_of"]);
        var places = session.Rows(MemberSettings, string.Join(' ', names));
        string directory = $"{server.Data}/pgraft";
        if (places.Count > 0 || (session.IsTrue(IsLoaded) && Wait.Get(
            output, options.StallLimit, () => CoreSocket.IsMember(directory)
                ?? throw new CommandException(
                    ExitCode.Unavailable, "pgraft is loaded, and does not say whether it has a "
                        + "cluster; see the server's log"))))
        {
            throw new CommandException(
                ExitCode.Refused, "this server has a configuration for pgraft already",
                "\"pgraft adopt\" takes over a cluster that was set up by hand. To begin again "
                    + (places.Count > 0
                        ? "instead, remove these settings."
                        : $"instead, stop the server, and delete \"{directory}\"."),
                places.Count > 0 ? PlacesOf(places) : null);
        }
    }

    private void Check(Membership membership, ServerControl control, bool isRunning)
    {
        using var session = OpenOrCreate();
        if (Obstacles.FirstOrDefault(o => session.IsTrue(o.Condition)) is (_, { } why, var hint))
        {
            throw new CommandException(ExitCode.Refused, why, hint);
        }

        var settings = Settings(membership);
        RequireNoCluster(session, settings.Keys);
        if (session.Rows(RuleErrors) is [_, ..] errors)
        {
            throw new CommandException(
                ExitCode.Refused, "pg_hba.conf has an error, so the server would not start again",
                "Correct or remove these lines.", PlacesOf(errors));
        }

        bool isRestored = !Adopts && DataCopy.IsOfFormerMember(server);
        if (isRestored)
        {
            output.Step(
                "Warning",
                "this is a copy or a backup of a member's database. It becomes a cluster of its "
                    + "own, and must not archive into the archive of one that still runs");
        }
        else if (session.IsTrue("current_setting('synchronous_standby_names') <> ''"))
        {
            const string Loss =
                "commits would no longer wait for the standbys in synchronous_standby_names";
            output.Step("Warning", Adopts
                ? $"{Loss}, until one of them is adopted"
                : throw new CommandException(
                    ExitCode.Refused, Loss,
                    $"{ByAdopt} If those standbys are gone, run in psql: ALTER SYSTEM SET "
                        + "synchronous_standby_names = ''; SELECT pg_reload_conf();"));
        }

        // This check comes after the one above, because the statements that it suggests would hang
        // while commits wait for standbys that are gone.
        if (!isRestored && ClusterRoles.HowToDrop(session) is { } statements)
        {
            throw new CommandException(
                ExitCode.Refused, "this database has the roles of another cluster",
                "If it is a copy, and no member of that cluster, connect to the database postgres "
                    + $"and run in psql: {statements}");
        }

        ClusterRoles.Rehearse(session, updates: true, "Nothing was changed.");
        CheckChanges(session, membership, settings);
        control.TellOfReboot(output);
        output.Confirm(
            "This restarts the server. Continue?",
            options.IsConfirmed || options.NoRestart || !isRunning);
    }
}

// Whether a server can begin a cluster, and which of its settings have to change for that.
// Threading: one thread. Failure: CommandException, before anything is changed.
using System.Globalization;
using System.Net;
using PgRaft.Cli.Cluster;
using PgRaft.Cli.Host;
using PgRaft.Cli.Input;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Setup;

internal sealed class InitPlan(
    SetupOptions options, LocalServer server, Installation installation, Output output)
{
    /// <summary>In SQL: whether the server has loaded pgraft.</summary>
    public const string IsLoaded = "EXISTS (SELECT FROM pg_settings WHERE name = 'pgraft.port')";

    private const int Senders = 10;
    private const int Workers = 8;
    private const string ByAdopt = "Use \"pgraft adopt\"; see adopt.md.";

    // Those that the user may have been asked to change are left out.
    private const string Pending = """
        (SELECT string_agg(name, ', ') FROM pg_file_settings WHERE error IS NOT NULL
            AND NOT (name = 'shared_preload_libraries' AND setting LIKE '%pgraft')
            AND name NOT IN ('listen_addresses', 'wal_level', 'wal_log_hints', 'hot_standby',
                'max_wal_senders', 'max_replication_slots', 'max_worker_processes'))
        """;

    // A server with one of these must not even be started.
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
                + "WHERE name = 'pgraft' AND version = '1.3')",
            "pgraft 1.3 is not installed for this PostgreSQL",
            "Install the package for its version."),
        (
            IsLoaded + " OR EXISTS (SELECT FROM pg_file_settings WHERE name ILIKE 'pgraft.%')",
            "this server has a configuration for pgraft already",
            "\"pgraft adopt\" takes over a cluster that was set up by hand. To begin again "
                + "instead, remove pgraft's settings."),
        (
            $"EXISTS (SELECT FROM pg_roles WHERE rolname IN ('pgraft_join', "
                + $"'{ReplicationLogin.Role}'))",
            "this database has the roles of another cluster",
            $"Run DROP OWNED BY and DROP ROLE for pgraft_join and {ReplicationLogin.Role}."),
        (
            "EXISTS (SELECT FROM pg_hba_file_rules WHERE error NOT LIKE 'hostssl%')",
            "pg_hba.conf has an error, so the server would not start again",
            "See pg_hba_file_rules."),
    ];

    /// <summary>The server may have standbys, and Patroni may have managed it.</summary>
    public bool Adopts { get; init; }

    /// <summary>As a superuser. An interrupted run may have left the server starting.</summary>
    public Session Open() =>
        Wait.Get(output, options.StallLimit, () => Session.OpenLocal(server, Session.Patient));

    /// <summary>A server that is down is started to be asked, and stopped again if it is refused.
    /// </summary>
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
            Rules = ClusterRoles.RulesFor(options.Networks),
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

    /// <summary>Those of PostgreSQL only where its present value would not do.</summary>
    public OrderedDictionary<string, string> Settings(Membership membership)
    {
        var configuration = new Configuration(server, installation, membership.Launch);
        var settings = membership.Member.Settings(server, membership.Cluster, configuration.HasTls);

        // A limit could take the WAL of a slot that exists. Without one, there is a finding.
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

            // After the restart, commits would wait for seconds until a standby connects again.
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
    public void CheckAccess(Member member)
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

    /// <summary>That a restart brings these settings and no others; and tells what they open.
    /// </summary>
    public void CheckChanges(
        Session session, Membership membership, OrderedDictionary<string, string> settings)
    {
        if (!options.NoRestart && session.Value(Pending) is { } pending)
        {
            throw new CommandException(
                ExitCode.Refused, $"the restart would also change {pending}",
                "Restart the server first, to see that it starts with that"
                    + (Adopts ? "." : ", or use --no-restart."));
        }

        // Patroni's command line is not used again.
        var overridden = session.Rows(
            """
            SELECT name, setting, 'the command line' AS place FROM pg_settings
            WHERE source = 'command line' AND NOT $1::boolean
            UNION SELECT lower(name), setting, sourcefile FROM pg_file_settings
            WHERE sourcefile LIKE '%/postgresql.auto.conf' AND name IS NOT NULL
            """,
            Patroni.HasManaged(server)).Where(
                row => settings.TryGetValue((string)row!["name"]!, out string? wanted)
                    && wanted != (string?)row["setting"]).ToArray();
        if (overridden.Length > 0)
        {
            throw new CommandException(
                ExitCode.Refused,
                "settings that have to change are set where pgraft does not write",
                session.IsTrue(IsLoaded)
                    ? "Move them to postgresql.conf, with the values that they have now."
                    : "Give them these values there, or move them to postgresql.conf.",
                string.Concat(overridden.Select(row => $"\nin {row!["place"]}: "
                    + ConfigText.Line($"{row["name"]}", settings[$"{row["name"]}"]).TrimEnd())));
        }

        var member = membership.Member;
        output.Step(
            "Server",
            $"PostgreSQL {membership.Major} in {server.Data}, at {member.Server}; Raft "
                + $"port {member.RaftPort}");
        Exposure.Announce(
            session, settings.ContainsKey("listen_addresses") ? $"{member.Server}" : null,
            settings.ContainsKey("ssl"), options.AllowsTrust, output);
    }

    private static string WithPgraft(string libraries) =>
        ClusterSettings.ListsPgraft(libraries)
            ? libraries
            : $"{libraries.Trim()},pgraft".TrimStart(',');

    private static string AtLeast(string number, int least) =>
        $"{Math.Max(int.Parse(number, CultureInfo.InvariantCulture), least)}";

    private Member PlanMember(Launch launch)
    {
        var member = Member.Plan(
            options, options.Address ?? Network.OwnAddress(),
            server is { Postmaster: not null, Socket: { } running }
                ? running.Port
                : Endpoint.ParsePort(installation.Setting(server, "port", launch.Options)));
        CheckAccess(member);
        return member with { NodeId = 1 };
    }

    private void Check(Membership membership, ServerControl control, bool isRunning)
    {
        using var session = Open();
        if (Obstacles.FirstOrDefault(o => session.IsTrue(o.Condition)) is (_, { } why, var hint))
        {
            throw new CommandException(ExitCode.Refused, why, hint);
        }

        if (session.IsTrue("current_setting('synchronous_standby_names') <> ''"))
        {
            const string Loss =
                "commits would no longer wait for the standbys in synchronous_standby_names";
            output.Step("Warning", Adopts
                ? $"{Loss}, until one of them is adopted"
                : throw new CommandException(ExitCode.Refused, Loss, ByAdopt));
        }

        CheckChanges(session, membership, Settings(membership));
        control.TellOfReboot(output);
        output.Confirm(
            "This restarts the server. Go on?",
            options.IsConfirmed || options.NoRestart || !isRunning);
    }
}

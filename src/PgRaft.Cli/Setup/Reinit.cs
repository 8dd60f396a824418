// pgraft reinit: gives a standby a new copy of the database. It stays the same member, with its
// votes and its configuration; the cluster does not count on it until it has caught up.
// Threading: one thread. Failure: CommandException; see Journal.
using System.Text.Json.Nodes;
using PgRaft.Cli.Cluster;
using PgRaft.Cli.Host;
using PgRaft.Cli.Input;

namespace PgRaft.Cli.Setup;

internal sealed class Reinit(SetupOptions options, LocalServer server, Output output)
{
    // Beginnings of the names, in a data directory, that are no user's.
    private static readonly string[] DataEntries =
    [
        "PG_VERSION", "base", "global", "pg_", "postmaster.", "backup_", "tablespace_map", "log",
        "current_logfiles", "standby.signal", "recovery.signal", "promote", "pgraft",
    ];

    private readonly ClusterAccess _cluster = new(server, output);

    public ExitCode Run()
    {
        using var exclusive = new SetupLock(server);
        var journal = Journal.Read(server) ?? throw new CommandException(
            ExitCode.Refused, "this server was not set up by \"pgraft init\" or \"pgraft join\"",
            "See \"One member is lost\" in backup-and-recovery.md.");
        journal.RequireSame("reinit", options);
        var installation = Installation.Find(server, journal.Major);
        var copy = new DataCopy(server, installation, output);
        if (journal.Stage == Stage.Done
            || (journal.Stage == Stage.Starting && server.Major is null)
            || (journal.Stage == Stage.Preparing && !Directory.Exists(journal.Old?.Aside)))
        {
            Begin(journal, copy);
        }
        else
        {
            output.Step("Reinit", "continues where an earlier one has ended");
        }

        int id = journal.Member.NodeId;
        JsonObject result = [];
        journal.Complete(server, () =>
        {
            copy.Run(
                journal, _cluster, options.CloneCommand,
                directory => KeepOwnFiles(journal.Old, directory));
            Start(journal, installation);
            result = new Admission(_cluster, options.StallLimit, output).AwaitFollowing(id);
        });
        result["old_data"] = copy.DisposeOfOld(journal);
        output.Result(result, $"Node {id} follows with a new copy. {Admission.Outlook(result)}");
        return ExitCode.Done;
    }

    private void Begin(Journal journal, DataCopy copy)
    {
        // First: roles may change while the question is open.
        output.Confirm(
            $"This stops the server, and sets {server.Data} aside. Go on?", options.IsConfirmed);
        using var primary = _cluster.OpenPrimary();
        if (FindObstacle(primary, journal) is var (problem, hint))
        {
            throw new CommandException(ExitCode.Refused, problem, hint);
        }

        copy.RequireRoom(primary);
        journal.Old = copy.FindOld();
        (journal.Verb, journal.Copy) = ("reinit", null);
        journal.WasRunning = server.Postmaster is not null;
        journal.Launch = journal.WasRunning ? Launch.Of(server) : journal.Launch;
        journal.Enter(Stage.Preparing, server);
    }

    private (string Problem, string Hint)? FindObstacle(Session primary, Journal journal)
    {
        int id = journal.Member.NodeId;
        var others = primary.Row(
            """
            SELECT count(*) FILTER (WHERE node_id = $1::integer) = 0 AS is_removed,
                bool_or(node_id = $1::integer AND role = 'primary') AS is_primary,
                count(*) FILTER (WHERE node_id <> $1::integer AND role <> 'unknown'
                        AND (role <> 'witness' OR note IS NULL)) * 2 > count(*)
                    AND (count(*) FILTER (WHERE node_id <> $1::integer AND lag IS NOT NULL)
                            >= (SELECT CASE mode WHEN 'strict' THEN standbys ELSE 0 END
                                FROM pgraft.failover)
                        OR bool_or(node_id = $1::integer AND lag IS NULL))
                    OR bool_or(role = 'replica') AS is_spare
            FROM pgraft.cluster WHERE role <> 'replica' OR node_id = $1::integer
            """,
            id);
        bool hasLinks = Files.List($"{server.Data}/pg_tblspc").Append($"{server.Data}/pg_wal")
            .Any(path => new FileInfo(path).LinkTarget is not null);
        return (bool)others["is_removed"]!
                ? ($"node {id} was removed", "Stop it, and run \"pgraft join --replace\".")
            : (bool)others["is_primary"]!
                ? ("this server is the primary", "Run \"pgraft switchover\" first.")
            : !(bool)others["is_spare"]!
                ? ("writes would stop without this server", "See \"pgraft status\".")
            : hasLinks
                ? ("WAL or tablespaces outside the data directory cannot be set aside",
                    "See \"One member is lost\" in backup-and-recovery.md.")
            : null;
    }

    private static void KeepOwnFiles(OldData? old, string copy)
    {
        string[] own = old is null ? [] : [.. Files.List(old.Aside).Where(IsOfUser)];
        if (own.Length == 0)
        {
            return;
        }

        string autoConf = $"{copy}/postgresql.auto.conf";
        string role = ConfigText.Filter(Files.Read(autoConf), name => name == "pgraft.role");
        Programs.Run("cp", ["--archive", "--remove-destination", .. own, copy]);
        Files.Edit(autoConf, text => ConfigText.Append(
            ConfigText.Filter(text, name => name is not ("pgraft.role" or "primary_conninfo")
                && !name.StartsWith("recovery_target", StringComparison.Ordinal)),
            role));
        Programs.Run("sync", "--file-system", copy);
    }

    private static bool IsOfUser(string path) => Path.GetExtension(path) == ".conf"
        || !DataEntries.Any(
            start => Path.GetFileName(path).StartsWith(start, StringComparison.Ordinal));

    private void Start(Journal journal, Installation installation)
    {
        var configuration = new Configuration(server, installation, journal.Launch);
        var control = new ServerControl(server, installation, journal.Launch);
        if (!configuration.IsInstalled)
        {
            control.Stop();
            configuration.RemoveSettings();
            configuration.Install(configuration.Saved, journal.Rules, output);
            output.Step("Warning", "these are as they were at first: repeat your later changes");
        }

        // A rewind or a copy that the server had begun by itself was of the old data.
        if (server.Postmaster is null)
        {
            File.Delete($"{server.RaftDirectory}/rejoin");
        }

        control.Start();
    }
}

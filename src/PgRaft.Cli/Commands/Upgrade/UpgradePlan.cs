// Whether the cluster can be upgraded, and what that will cost. Every server tries it beside its
// running database, so that no host turns out to be unfit once the primary has been upgraded.
// Threading: one thread. Failure: CommandException, before anything is changed.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

/// <summary>The upgrade that the user has asked for.</summary>
/// <param name="Major">The new version.</param>
/// <param name="Transfer">How pg_upgrade transfers the files. Null means hard links, which are then
/// allowed only if a standby keeps the old data.</param>
/// <param name="StaysStrict">Whether the user accepts that commits wait until a standby has
/// joined.</param>
/// <param name="Wait">How long to wait for running transactions, and for poolers.</param>
internal sealed record UpgradeWish(int Major, Transfer? Transfer, bool StaysStrict, TimeSpan Wait);

internal sealed class UpgradePlan(
    SetupOptions options, LocalServer server, Output output, UpgradeWish wish)
{
    /// <summary>The field of the summary that says how long poolers hold their clients.</summary>
    public const string Hold = "hold_seconds";

    // pg_upgrade keeps logical slots and the state of subscriptions from this version on.
    public const int FirstThatKeepsSlots = 17;

    // This is about what a network of 1 Gbit/s carries.
    private const long AssumedBytesPerSecond = 100L << 20;
    private const int JoinSeconds = 10;
    private const int TrialSeconds = 3600;

    // What no rehearsal has: the stop, pg_upgrade's work on the empty database, and the takeover.
    private const int UnrehearsedSeconds = 3;

    private const string Situation = """
        SELECT mode, (SELECT sum(pg_database_size(oid)) FROM pg_database)::bigint AS bytes,
            current_setting('archive_mode') <> 'off' AS archives,
            current_setting('archive_command') AS archive_command,
            EXISTS (SELECT FROM pg_subscription) AS has_subscriptions
        FROM pgraft.failover
        """;

    private const string Slots = $"""
        SELECT slot_name, active, slot_type = 'logical' AND $1::boolean AS is_kept
        FROM {UsersSlots.Relation} WHERE NOT temporary ORDER BY slot_name
        """;

    private readonly ClusterAccess _cluster = new(server, output);

    private Transfer Transfer => wish.Transfer ?? Transfer.Link;

    /// <summary>Refuses if this host still keeps the way back of an earlier upgrade, because it can
    /// keep only one.</summary>
    public static void RequireNoEarlier(LocalServer server)
    {
        var journal = UpgradeOperation.Read(server);
        UpgradeOperation.RequireSame(journal, task: null);
        if (journal?.Progress.Upgrade is { } earlier)
        {
            throw new CommandException(
                ExitCode.Refused, $"this host keeps a way back to PostgreSQL {earlier.Old.Major}",
                "Give it up first, with \"pgraft upgrade --finish\".");
        }
    }

    /// <summary>Has each other server do a task of <see cref="HostTrial"/>.</summary>
    public static void AskHosts(
        ClusterAccess cluster, IEnumerable<LocalMember> servers, int major, bool saves)
    {
        foreach (var other in servers)
        {
            using var session = cluster.Login!.Open(other.Server, TrialSeconds);
            string? problem = LentPassword.SealFor(session) is { } envelope
                ? HostTask.Run(
                    session, saves ? HostTrial.SaveTask : HostTrial.TryTask, $"{major} {envelope}")
                : session.Execute(
                    "SELECT pgraft.try_upgrade($1::integer, $2::boolean)", major, saves);
            if (problem?.Split('\n', 3) is [var message, var hint, var detail])
            {
                throw new CommandException(
                    ExitCode.Refused, $"node {other.NodeId} at {other.Server}: {message}",
                    $"On that host: {hint}", detail is "" ? null : detail);
            }
        }
    }

    /// <summary>Returns the journal, which is not saved yet, and what --check prints.</summary>
    public (Journal Journal, JsonObject Summary) Make()
    {
        RequireNoEarlier(server);
        var membership = UpgradeOperation.MemberOf(server);
        using var local = BackupRun.OpenPrimary(server);
        var situation = local.Row(Situation);
        var slots = local.Rows(Slots, membership.Major >= FirstThatKeepsSlots);
        var others = ReadOthers(local);
        var servers = others.Where(other => other.Port != 0).ToArray();
        RequireFit(local, membership, situation, slots, servers);
        var sides = Sides.Plan(server, membership, wish.Major);
        membership.Launch = Launch.Of(server);
        new ServerControl(server, sides.Old.Installation, membership.Launch).RequireRights();
        if (Transfer == Transfer.Copy)
        {
            DataCopy.RequireRoom(server, local);
        }

        output.Progress("Check", "pg_upgrade tries this server");
        var rehearsed = new NewData(sides, options.StallLimit, output).Try(local, Transfer);
        output.Step("Check", $"this server can be upgraded with {sides.New.Programs}");
        foreach (var other in servers)
        {
            AskHosts(_cluster, [other], wish.Major, saves: false);
            output.Step("Check", $"node {other.NodeId} at {other.Server} can follow");
        }

        // With this function every server has release 1.4, which links and long holds need.
        bool isUpdated = local.MayCall("pgraft.run_task");
        var progress = new UpgradeProgress(
            UpgradeTask.Upgrade, sides.Old, sides.New, Transfer, others)
        {
            MayLink = isUpdated && Transfer == Transfer.Link,
        };
        long pause = UnrehearsedSeconds + (long)Math.Ceiling(rehearsed.TotalSeconds)
            + (Transfer == Transfer.Copy ? (long)situation["bytes"]! / AssumedBytesPerSecond : 0);
        var summary = Tell(
            progress, situation, slots, pause,
            isUpdated ? Standstill.HoldSecondsFor(pause) : Standstill.UsualHoldSeconds);
        return (UpgradeOperation.JournalOf(membership, progress), summary);
    }

    private static string TextOf(long seconds) =>
        seconds < 120 ? $"{seconds} s" : $"{seconds / 60} min";

    private static bool IsStrict(JsonObject situation) =>
        situation.As(ViewJson.Default.FailoverRow).Mode == "strict";

    private static string[] NamesOf(JsonArray slots, Func<JsonNode, bool> fits) =>
        [.. slots.Where(slot => fits(slot!)).Select(slot => (string)slot!["slot_name"]!)];

    // A witness has no server, and so the port 0. A server that has just come back gets some time.
    private LocalMember[] ReadOthers(Session local) => Wait.Get(
        output, TimeSpan.FromSeconds(30),
        () => local.ReadNodes().Where(node => node.Role != "primary").Select(node =>
        {
            var (role, at) = (node.Role, node.Server);
            return role == "witness" || (at is not null && role is "standby" or "replica")
                ? new LocalMember(
                    node.NodeId, node.Host ?? at!.Host,
                    role == "witness" ? 0 : at!.Port, node.RaftPort ?? 0,
                    null, null, null, null)
                {
                    ReplicaOf = role == "replica" ? "" : null,
                }
                : throw new CommandException(
                    ExitCode.Unavailable,
                    $"node {node.NodeId} cannot be checked ({node.Note ?? role}); start it, "
                        + $"or run \"pgraft remove {node.NodeId}\"");
        }).ToArray());

    private void RequireFit(
        Session local, Membership membership, JsonObject situation, JsonArray slots,
        LocalMember[] servers)
    {
        (string Problem, string Hint)? obstacle =
            wish.Major <= membership.Major
                ? ($"the cluster runs PostgreSQL {membership.Major} already",
                    "Name a later major version with --to.")
            : !local.MayCall("pgraft.try_upgrade")
                ? ("an upgrade needs the extension's version 1.3",
                    "Finish the upgrade of pgraft, and run ALTER EXTENSION pgraft UPDATE.")
            : local.Setting("pgraft.data_dir") != server.RaftDirectory
                ? ($"pgraft.data_dir is not \"{server.RaftDirectory}\"",
                    "Upgrade by hand, as by-hand.md says.")
            : IsStrict(situation) && !wish.StaysStrict
                ? ("in \"strict\" no commit would be acknowledged until a standby has copied "
                        + $"{TextTable.Size((long)situation["bytes"]!)}",
                    "Run \"pgraft config set mode=sync\" for the time of the upgrade, or give "
                        + "--stay-strict to let commits wait.")
            : wish.Transfer is null && servers.All(other => other.IsReplica)
                ? ("there would be no way back, because no standby keeps the old data",
                    "Give --transfer copy or clone to keep it on this host, or --transfer link to "
                        + "do without.")
            : NamesOf(slots, slot => (bool)slot["is_kept"]! && !(bool)slot["active"]!)
                is [_, ..] idle
                ? ($"no consumer reads from the slots {string.Join(", ", idle)}",
                    "pg_upgrade needs all their changes consumed. Start their consumers, or drop "
                        + "them.")
            : null;
        if (obstacle is var (problem, hint))
        {
            throw new CommandException(ExitCode.Refused, problem, hint);
        }
    }

    private JsonObject Tell(
        UpgradeProgress plan, JsonObject situation, JsonArray slots, long pause, int hold)
    {
        var sides = new Sides(plan.Old, plan.New);
        int[] linking = plan.FindLinking();
        long bytes = (long)situation["bytes"]!;
        string[] lost = NamesOf(slots, slot => !(bool)slot["is_kept"]!);
        output.Step(
            "Plan",
            $"PostgreSQL {sides.Old.Major} becomes {sides.New.Major} on this host. Sessions end, "
                + "and writes pause while pg_upgrade runs");
        output.Step(
            pause > hold ? "Warning" : "Plan",
            $"the pause takes about {TextOf(pause)}, and poolers hold their clients for up to "
                + TextOf(hold));
        sides.Debian?.TellPlan(output);
        long? seconds = TellOfStandbys(plan, bytes, IsStrict(situation));
        output.Step(
            "Way back",
            Transfer != Transfer.Link ? "this host and each standby keep the old data"
            : plan.FindWayBack() is { } id ? (linking is [] ? "each standby" : $"node {id}")
                + " keeps the old data"
            : "there is none, once the new server has started");
        if (PgBackRest.IsIn((string)situation["archive_command"]!))
        {
            output.Step(
                "Backups", "continue; restoring an earlier time needs the old version's programs");
        }

        Warn(sides, situation, lost);
        return new()
        {
            ["from"] = sides.Old.Major,
            ["to"] = sides.New.Major,
            ["transfer"] = $"{Transfer}".ToLowerInvariant(),
            ["bytes"] = bytes,
            ["seconds_without_standby"] = seconds,
            ["lost_slots"] = new JsonArray([.. lost.Select(name => JsonValue.Create(name))]),
            ["estimated_pause_seconds"] = pause,
            [Hold] = hold,
            ["linking_nodes"] = new JsonArray([.. linking.Select(n => JsonValue.Create(n))]),
            ["way_back_node"] = plan.FindWayBack(),
        };
    }

    // Returns the seconds without a standby, or null if there is no other server.
    private long? TellOfStandbys(UpgradeProgress plan, long bytes, bool isStrict)
    {
        if (plan.Others.All(other => other.Port == 0))
        {
            return null;
        }

        var first = plan.Others.FirstOrDefault(
            other => !other.IsReplica && plan.FindLinking().Contains(other.NodeId));
        long seconds = JoinSeconds + (first is null ? bytes / AssumedBytesPerSecond : 0);
        string until = first is null
            ? $"another host has copied {TextTable.Size(bytes)}: about {TextOf(seconds)} "
                + "at 1 Gbit/s"
            : $"node {first.NodeId} has followed. It needs no copy, so begin with that host";
        output.Step(
            "Plan",
            $"the cluster has no standby until {until}"
                + (isStrict ? ". Commits wait that long" : ""));
        return seconds;
    }

    private void Warn(Sides sides, JsonObject situation, string[] lostSlots)
    {
        string command = (string)situation["archive_command"]!;
        string?[] warnings =
        [
            lostSlots is [] ? null
                : $"pg_upgrade does not keep the slots {string.Join(", ", lostSlots)}; their "
                    + "consumers have to begin again",
            (bool)situation["has_subscriptions"]! && sides.Old.Major < FirstThatKeepsSlots
                ? "pg_upgrade disables subscriptions, and does not keep how far they have come"
                : null,
            (bool)situation["archives"]! && !(PgBackRest.IsIn(command) && command is [.., 'p'])
            && command != BackupEnd.NoArchive
                ? "your own archive gets the WAL of a new database system; give it a new place, "
                    + "and make a new base backup"
                : null,
        ];
        Array.ForEach([.. warnings.OfType<string>()], text => output.Step("Warning", text));
    }
}

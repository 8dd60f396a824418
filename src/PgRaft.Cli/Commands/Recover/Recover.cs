// pgraft recover: this server continues alone after the majority is permanently lost.
//
// pgraft_recover_cluster() decides whether that is allowed, and compares the survivors' Raft logs.
// Their WAL is compared here. If the command is cut after that call, it continues with the
// promotion. A read replica has no such log, and first becomes a member (Promotion.cs).
// Threading: one thread. Failure: CommandException.
using System.Diagnostics;
using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed class Recover(ClusterAccess cluster, Output output)
{
    // More WAL on an older timeline has diverged, so the timeline counts first. A survivor that has
    // restarted without a majority does not know the cluster's state, so only PostgreSQL is asked.
    private const string Position = """
        SELECT current_setting('pgraft.node_id')::integer AS node_id,
            NOT pg_is_in_recovery() AS is_primary,
            is_replica,
            NOT is_replica AND (SELECT quorum FROM pgraft.health) IS TRUE AS has_majority,
            NOT is_replica AND (SELECT worker = 'REMOVED' FROM pgraft.health) IS TRUE AS is_removed,
            (SELECT max(('x' || left(name, 8))::bit(32)::bigint) FROM pg_ls_waldir()
                WHERE name ~ '^[0-9A-F]{24}$') AS timeline,
            CASE WHEN pg_is_in_recovery()
                THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
                ELSE pg_current_wal_flush_lsn() END AS lsn,
            pg_is_in_recovery() AND pg_last_wal_receive_lsn() IS NULL AS may_have_more,
            pg_last_xact_replay_timestamp() AS last_commit_at
        FROM (SELECT current_setting('pgraft.replica_of') <> '' AS is_replica) kind
        """;

    private const string JoinAgain =
        "Get a token on a host of the cluster, and run \"pgraft join\" with --replace here.";

    private const string HasMajority = "(SELECT quorum FROM pgraft.health)";
    private const string IsAlone = "(SELECT count(*) = 1 FROM pgraft.nodes)";

    private static readonly TimeSpan ReplayRest = TimeSpan.FromSeconds(1);

    // Poolers and read replicas notice the loss of the primary within this time.
    private static readonly TimeSpan EvidenceLimit = TimeSpan.FromSeconds(10);

    public ExitCode Run(SetupOptions options)
    {
        using var turn = OperationTable.Recovery.Begin(cluster.Server, output, options);
        var journal = Journal.Require(cluster.Server, "backup-and-recovery.md");
        var membership = journal.Membership;
        JsonObject own = [];
        List<Step> steps = [];
        var others = journal.Progress.IsDone ? [] : journal.Progress.OldServers ?? [];
        if (journal.Progress is not { Verb: Promotion.Verb, IsDone: false })
        {
            using var local = OpenOwn();
            AwaitVerdict(local, membership.Member);
            own = PositionOf(local);
            RequireNotLeftBehind(local, own);
            if (membership.Member.IsReplica)
            {
                var state = Promotion.RequireState(cluster.Server);
                others = RequireBest(local, own);
                output.Step(
                    "State", $"rules, settings and stored keys as of {TextTable.Time(state)}");
                Confirm(own, options.IsConfirmed);
                journal = Promotion.Begin(journal, others, output);
            }
            else if (!local.IsTrue(IsAlone))
            {
                others = RequireBest(local, own);
                output.Step("State", "settings and stored keys as far as this member knows them");
                Confirm(own, options.IsConfirmed);
                steps.Add(new("Leaving", () => LeaveOthers(membership.Cluster)));
            }
            else if (!(bool)own["is_primary"]!)
            {
                output.Proceed();
            }
        }
        else if (!IsPrimary())
        {
            // The cluster may have returned, or been recovered elsewhere, since the interruption.
            foreach (var (id, address) in others)
            {
                RequireNoCluster(id, address);
            }
        }

        output.EndRehearsal();
        if (journal.Progress is { Verb: Promotion.Verb, IsDone: false })
        {
            new Runner(new Promotion(journal, options, output)).Complete();
        }

        steps.Add(new("Promoting", () => Promote(others, options)));
        Runner.Complete(output, [.. steps]);
        output.Step("Cluster", $"{membership.Cluster} runs with this server alone");
        if (!Tokens.AreFollowersContainers)
        {
            output.Step(
                "Next",
                "the command below copies the database, and keeps the host's old data. To fetch "
                    + "only what differs, and discard the commits that only that host has, write "
                    + "--rewind instead of --replace");
        }

        return new Tokens(cluster, output).PrintForOldHosts(own);
    }

    // Of two servers with the same WAL, a member ranks above a read replica, because its state is
    // newer.
    private static (long, ulong, bool) Rank(JsonObject server) => (
        (long?)server["timeline"] ?? 0, Wal.ParseLsn((string?)server["lsn"] ?? "") ?? 0,
        !(bool)server["is_replica"]!);

    private static void RequireNotLeftBehind(Session local, JsonObject own)
    {
        string? reason = (bool)own["is_removed"]! ? "it was removed from its cluster"
            : (bool)own["has_majority"]!
                && local.ReadDatabase() is { ReasonCode: ReasonCodes.LeftBehind } row ? row.Reason
            : null;
        if (reason is not null)
        {
            throw new CommandException(
                ExitCode.Refused, $"this host was left behind: {reason}", JoinAgain);
        }
    }

    private Session OpenOwn() => cluster.Server.Postmaster is not null
        ? Session.OpenLocal(cluster.Server, Session.Patient)
        : throw new CommandException(
            ExitCode.Unavailable, $"no server runs in {cluster.Server.Data}",
            "Start it, and run this command again.");

    private void LeaveOthers(string name)
    {
        using var local = Session.OpenLocal(cluster.Server, Session.Patient);
        Wait.WhileRefused(
            output, () => !local.IsTrue(HasMajority),
            () => local.Value($"{local.Schema}.pgraft_recover_cluster($1)", name));
    }

    private void Promote(Dictionary<int, Endpoint> others, SetupOptions options) =>
        Wait.For(output, options.StallLimit, () =>
        {
            using var local = Session.OpenLocal(cluster.Server, Session.Patient);
            string? reason = Generation.WhyNotPrimary(local);
            if (reason is null)
            {
                NodeIds.Remember(local, others);
            }

            return reason;
        });

    // For some seconds after the loss a member still believes in its majority. This returns when it
    // has noticed the loss, or when a majority has confirmed a read.
    private void AwaitVerdict(Session local, LocalMember member) =>
        Wait.For(output, 2 * Wait.Settling, () =>
            member.IsReplica || local.IsTrue($"NOT {HasMajority}")
            || CoreSocket.IsMember(cluster.Server.RaftDirectory) is not null
                ? null
                : "this member does not know yet whether it has a majority");

    // A standby that has restarted tells how much WAL it has only by replaying it.
    private JsonObject PositionOf(Session server)
    {
        var position = server.Row(Position);
        for (string? last = null;
            (bool)position["may_have_more"]! && (string?)position["lsn"] != last;
            position = server.Row(Position))
        {
            last = (string?)position["lsn"];
            output.Progress("Waiting", $"node {position["node_id"]} has replayed until {last}");
            Wait.Pause(ReplayRest);
        }

        return position;
    }

    // Returns the other servers.
    private Dictionary<int, Endpoint> RequireBest(Session local, JsonObject own)
    {
        if ((bool)own["has_majority"]!)
        {
            throw new CommandException(
                ExitCode.Refused, "the cluster has its majority",
                "See \"pgraft status\". \"pgraft remove\" takes a lost member out.");
        }

        // A read replica that waits for its vote in a change of site is one only by its journal.
        bool isReplica = (bool)own["is_replica"]!
            || Journal.Require(cluster.Server).Membership.Member.IsReplica;
        var replicas = cluster.SavedReplicas();
        var members = cluster.SavedServers().Where(server => isReplica
            || local.IsTrue("$1::integer IN (SELECT node_id FROM pgraft.nodes)", server.Key));
        var others = members.UnionBy(replicas, server => server.Key)
            .Where(server => server.Key != (int)own["node_id"]!).ToDictionary();
        foreach (var (id, address) in others)
        {
            var other = RequireNoCluster(id, address);
            if (other is not null && Rank(other).CompareTo(Rank(own)) > 0)
            {
                throw new CommandException(
                    ExitCode.Refused,
                    $"node {id} has later commits or a later state than this server",
                    (bool)other["is_removed"]!
                        ? "It was removed, so the cluster may run elsewhere. If it does not, stop "
                            + "that server to give those commits up."
                        : $"Run \"pgraft recover\" on {address.Host}.");
            }
        }

        RequireNoPrimary(local);
        if (local.IsTrue("current_setting('pgraft.failover_priority') = '0'"))
        {
            throw new CommandException(
                ExitCode.Refused,
                "this server is never promoted, because its pgraft.failover_priority is 0",
                "Set that to 1 on this host, reload the server, and run the command again.");
        }

        return others;
    }

    private bool IsPrimary()
    {
        try
        {
            using var local = Session.OpenLocal(cluster.Server, Session.Brief);
            return !local.IsTrue("pg_is_in_recovery()");
        }
        catch (CommandException e) when (e.Code == ExitCode.Unavailable)
        {
            return false;
        }
    }

    // Returns that server's position, or null if it does not answer.
    private JsonObject? RequireNoCluster(int id, Endpoint address)
    {
        var other = TryAsk(address);
        output.Step("Asked", $"node {id} at {address}: "
            + (other is null ? "no answer" : $"WAL until {other["lsn"]}"));
        if (other is not null && (bool)other["has_majority"]!)
        {
            throw new CommandException(
                ExitCode.Refused, $"the server at {address} has a majority",
                $"See \"pgraft status\" on {address.Host}. If the cluster was recovered there, "
                    + "have this server join it.");
        }

        return other;
    }

    private void RequireNoPrimary(Session server)
    {
        var clock = Stopwatch.StartNew();
        while (LivingPrimary.SeenFrom(server) is { } evidence)
        {
            if (clock.Elapsed > EvidenceLimit)
            {
                throw new CommandException(
                    ExitCode.Refused, $"the cluster still works: {evidence}",
                    "A recovery would make a second primary. Repair this host's network. If the "
                        + "others are to be given up, stop their servers first.");
            }

            output.Progress("Waiting", evidence);
            Wait.Pause(ReplayRest);
        }
    }

    // A server that has told its position is never taken for silent: it may have later commits.
    private JsonObject? TryAsk(Endpoint server)
    {
        JsonObject? position = null;
        try
        {
            using var session = cluster.Login!.Open(server, Session.Brief);
            position = PositionOf(session);
            if (!(bool)position["has_majority"]!)
            {
                RequireNoPrimary(session);
            }

            return position;
        }
        catch (CommandException e) when (e.SqlState == PostgresErrorCodes.InvalidPassword)
        {
            throw e.With(e.Code, $"The cluster has probably begun again at {server}. {JoinAgain}");
        }
        catch (CommandException e) when (position is null
            && e.Code is ExitCode.Unavailable or ExitCode.Unfinished)
        {
            return null;
        }
    }

    private void Confirm(JsonObject own, bool isConfirmed)
    {
        output.Step("Loss", (bool)own["is_primary"]!
            ? "none, unless the others have replaced this primary before they were lost"
            : "commits that this standby has not received"
                + (own["last_commit_at"] is { } time
                    ? $"; the last that it has replayed is of {TextTable.Time(time)}"
                    : "; the time of its last commit is unknown, because it has replayed none "
                        + "since its start"));
        output.Step(
            "Warning",
            "old members that come back take no writes once they reach this server. A majority of "
                + "them that cannot reach it is a second cluster, so keep clients away from that");
        output.Confirm("Are the other members permanently lost?", isConfirmed);
    }
}

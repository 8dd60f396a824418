// pgraft recover: this server continues alone after the majority is lost for good.
//
// pgraft_recover_cluster() decides whether that is allowed, and compares the survivors' Raft logs.
// Their WAL is compared here. If the command is cut after that call, it continues with the
// promotion.
// Threading: one thread. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;
using PgRaft.Cli.Input;
using PgRaft.Cli.Setup;

namespace PgRaft.Cli.Cluster;

internal sealed class Recover(ClusterAccess cluster, Output output)
{
    // WAL of an older epoch may be of an abandoned timeline, so the epoch counts first.
    private const string Position = """
        SELECT current_setting('pgraft.node_id')::integer AS node_id,
            NOT pg_is_in_recovery() AS is_primary,
            (SELECT epoch FROM pgraft.failover) AS epoch,
            CASE WHEN pg_is_in_recovery()
                THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
                ELSE pg_current_wal_flush_lsn() END AS lsn,
            pg_last_xact_replay_timestamp() AS last_commit_at
        """;

    private const string IsAlone = "(SELECT count(*) = 1 FROM pgraft.nodes)";

    /// <summary>Null once this server is the primary. Whatever it has counts, so only for the one
    /// member of a cluster that has begun again.</summary>
    public static string? WhyNotPrimary(Session local)
    {
        try
        {
            local.Execute($"""
                SELECT {local.Schema}.pgraft_failover(true) FROM pgraft.failover
                WHERE primary_id <> current_setting('pgraft.node_id')::integer
                """);
        }
        catch (CommandException e) when (e.Code == ExitCode.Refused)
        {
            return e.Message;
        }

        // In "strict" no commit is acknowledged until a standby has joined.
        return local.IsTrue("""
            (SELECT mode = 'strict' AND phase = 'running' AND NOT pg_is_in_recovery()
            FROM pgraft.failover)
            """)
            ? null
            : (string?)local.Value(
                "(SELECT reason FROM pgraft.database WHERE takes_writes IS NOT TRUE)");
    }

    public ExitCode Run(SetupOptions options)
    {
        var membership = Journal.Read(cluster.Server)?.Membership;
        if (membership is null or { Member.IsReplica: true })
        {
            throw new CommandException(
                ExitCode.Refused,
                "this server is a read replica, or was not set up by the program",
                "Run this on a member's host, or see backup-and-recovery.md.");
        }

        JsonObject own;
        using (var local = Session.OpenLocal(cluster.Server, Session.Patient))
        {
            own = local.Row(Position);
            if (!local.IsTrue(IsAlone))
            {
                RequireBest(local, own);
                Confirm(own, options.IsConfirmed);
                local.ShowWarnings(output);
                local.Value($"{local.Schema}.pgraft_recover_cluster($1)", membership.Cluster);
            }
        }

        Wait.For(output, options.StallLimit, () =>
        {
            using var local = Session.OpenLocal(cluster.Server, Session.Patient);
            return WhyNotPrimary(local);
        });
        output.Step("Cluster", $"{membership.Cluster} runs with this server alone");
        return new Tokens(cluster, output).PrintForOldHosts(own);
    }

    private static (long, ulong) Rank(JsonObject server) =>
        ((long?)server["epoch"] ?? 0, Wal.ParseLsn((string?)server["lsn"] ?? "") ?? 0);

    private void RequireBest(Session local, JsonObject own)
    {
        if (local.IsTrue("(SELECT quorum FROM pgraft.health)"))
        {
            throw new CommandException(
                ExitCode.Refused, "the cluster has its majority",
                "See \"pgraft status\". \"pgraft remove\" takes a lost member out.");
        }

        foreach (var (id, address) in
            cluster.SavedServers().Where(server => server.Key != (int)own["node_id"]!))
        {
            var other = TryAsk(address);
            output.Step("Survivor", $"node {id} at {address}: "
                + (other is null ? "no answer" : $"WAL until {other["lsn"]}"));
            if (other is not null && Rank(other).CompareTo(Rank(own)) > 0
                && local.IsTrue("$1::integer IN (SELECT node_id FROM pgraft.nodes)", id))
            {
                throw new CommandException(
                    ExitCode.Refused, $"node {id} has later commits than this server",
                    $"Run \"pgraft recover\" on {address.Host}.");
            }
        }
    }

    private JsonObject? TryAsk(Endpoint server)
    {
        try
        {
            using var session = cluster.Login!.Open(server, Session.Brief);
            return session.Row(Position);
        }
        catch (CommandException e) when (e.Code is ExitCode.Unavailable or ExitCode.Unfinished)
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
                    : ""));
        output.Step(
            "Warning",
            "if a majority of the old members starts again, there are two primaries. Bring "
                + "them back one at a time, and have each join before the next starts");
        output.Confirm("Are they lost for good?", isConfirmed);
    }
}

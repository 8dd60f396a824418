// The steps with which a new generation of the cluster begins from one server's data. A restore and
// a major upgrade share them. A recovery on a read replica uses only the last, with the old secret.
//
// Two generations must never run at once. So the old members are removed, and the new generation
// gets another secret and another replication password, with which none of them can reach it.
// Threading: one thread. Failure: CommandException; each step can be repeated.
using Npgsql;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Steps;

internal sealed class Generation(LocalServer server, TimeSpan stallLimit, Output output)
{
    /// <summary>Has this server appointed, and returns why it is not the primary yet, or null once
    /// it is. This accepts any loss of commits, so it is only for the one member of a cluster that
    /// has begun again.</summary>
    public static string? WhyNotPrimary(Session local)
    {
        try
        {
            // During maintenance the leader would wait for the former primary, if that had this id.
            // The leader itself ends the endless maintenance of a primary without management.
            local.Execute($"""
                SELECT {local.Schema}.pgraft_maintenance(NULL::interval) FROM pgraft.failover
                WHERE maintenance_until < '9999-01-01'::timestamptz
                """);

            // The cluster may have been lost in a failover that had just appointed this server.
            local.Execute($"""
                SELECT {local.Schema}.pgraft_failover(true) FROM pgraft.failover
                WHERE primary_id <> current_setting('pgraft.node_id')::integer OR $1::boolean
                """, local.ReadDatabase().ReasonCode == ReasonCodes.NoCandidate);
        }
        catch (CommandException e) when (e.Code == ExitCode.Refused
            || e.SqlState == PostgresErrorCodes.SerializationFailure)
        {
            // A new leader first corrects its state, and such a change can replace this order.
            return e.Message;
        }

        // In "strict" no commit is acknowledged until a standby has joined.
        return local.IsTrue("""
            (SELECT mode = 'strict' AND phase = 'running' AND NOT pg_is_in_recovery()
            FROM pgraft.failover)
            """)
            ? null
            : local.ReadDatabase().WhyNoWrites;
    }

    /// <summary>Removes all other nodes. Silent members are removed first, because the others are
    /// needed for the majority that removes them.</summary>
    /// <param name="primary">A session on this host's server.</param>
    public void RemoveOthers(Session primary)
    {
        primary.Execute("SET pgraft.request_timeout = '30s'");
        Wait.For(output, stallLimit, () =>
        {
            NodeIds.Remember(primary);
            return null;
        });
        foreach (var row in Wait.Get(output, stallLimit, () => primary.Rows("""
            SELECT node_id FROM pgraft.cluster
            WHERE node_id <> current_setting('pgraft.node_id')::integer
            ORDER BY role <> 'unknown', node_id
            """)))
        {
            Sparing.Remove(primary, (int)row!["node_id"]!, output);
            output.Step("Removed", $"node {row["node_id"]}");
        }
    }

    /// <summary>Moves the votes, the secret and the password of the stopped member away.</summary>
    public void SetMemberAside(string directory)
    {
        // A boot after an interruption may have started the server, which then made empty votes.
        if (Files.Exists($"{directory}/{LocalServer.RaftName}"))
        {
            Files.Delete(server.RaftDirectory);
        }

        foreach (string name in MemberFiles.With(FileLife.Generation)
            .Where(name => Files.Exists($"{server.Home}/{name}")))
        {
            Files.Rename($"{server.Home}/{name}", $"{directory}/{name}");
        }
    }

    /// <summary>Makes the running server the only member, and returns when it is the primary.
    /// </summary>
    /// <param name="state">The path of a file that pgraft_backup() has written.</param>
    public void Found(string state)
    {
        // These are two waits, because the view may say WAITING for a moment after the restore.
        // The new cluster may also end the session, and a repetition is then refused for as long.
        int attempts = 0;
        Wait.For(output, stallLimit, () =>
        {
            using var session = Session.OpenLocal(server, Session.Patient);
            if (Admission.WhyNotWaiting(session) is { } reason)
            {
                return reason;
            }

            session.Execute("SET pgraft.request_timeout = '1min'");
            try
            {
                attempts++;
                session.Execute(
                    $"SELECT {session.Schema}.pgraft_restore($1) FROM pgraft.health "
                        + "WHERE worker = 'WAITING'",
                    state);
                return null;
            }
            catch (CommandException e) when (e.Code == ExitCode.Refused && attempts > 1)
            {
                return e.Message;
            }
        });
        Wait.For(output, stallLimit, () =>
        {
            using var session = Session.OpenLocal(server, Session.Patient);
            session.Execute("SET pgraft.request_timeout = '1min'");
            return Admission.WhyNotWaiting(session) ?? WhyNotPrimary(session);
        });
    }
}

// The steps with which a new generation of the cluster begins from one server's data. A restore and
// a major upgrade share them. A recovery on a read replica uses only the last, with the old secret.
//
// Two generations must never run at once. So the old members are removed, and the new generation
// gets another secret and another replication password, with which none of them can reach it.
// Threading: one thread. Failure: CommandException; each step can be repeated.
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Steps;

internal sealed class Generation(LocalServer server, TimeSpan stallLimit, Output output)
{
    /// <summary>An SQL expression that revokes all tokens. Otherwise those that were revoked after
    /// the data was saved would be valid again.</summary>
    public const string EndTokens = """
        (SELECT count(pgraft.revoke_token(substring(rolname FROM '^pgraft_token_(.*)')))
        FROM pg_roles WHERE starts_with(rolname, 'pgraft_token_'))
        """;

    /// <summary>Removes all other nodes. Silent members are removed first, because the others are
    /// needed for the majority that removes them.</summary>
    /// <param name="primary">A session on this host's server.</param>
    public void RemoveOthers(Session primary)
    {
        primary.Execute("SET pgraft.request_timeout = '30s'");
        foreach (var row in Wait.Get(output, stallLimit, () => primary.Rows("""
            SELECT node_id FROM pgraft.cluster
            WHERE node_id <> current_setting('pgraft.node_id')::integer
            ORDER BY role <> 'unknown', node_id
            """)))
        {
            primary.Value($"{primary.Schema}.pgraft_remove_node($1::integer)", row!["node_id"]);
            output.Step("Removed", $"node {row["node_id"]}");
        }
    }

    /// <summary>Moves the votes, the secret and the password of the stopped member away.</summary>
    public void SetMemberAside(string directory)
    {
        // A boot after an interruption may have started the server, which then made empty votes.
        if (Files.Exists($"{directory}/raft"))
        {
            Files.Delete($"{server.Home}/raft");
        }

        foreach (string name in ((string[])["raft", Secrets.Secret, Secrets.Password])
            .Concat(RotatingHost.Names)
            .Where(name => Files.Exists($"{server.Home}/{name}")))
        {
            Files.Rename($"{server.Home}/{name}", $"{directory}/{name}");
        }
    }

    /// <summary>Makes the running server the only member, and returns when it is the primary.
    /// </summary>
    /// <param name="state">The path of a file that pgraft_backup() has written.</param>
    public void Found(string state) => Wait.For(output, stallLimit, () =>
    {
        using var session = Session.OpenLocal(server, Session.Patient);
        if (LocalMember.WhyNotWaiting(session) is { } reason)
        {
            return reason;
        }

        string schema = session.Schema;
        session.Execute("SET pgraft.request_timeout = '1min'");
        session.Execute(
            $"SELECT {schema}.pgraft_restore($1) FROM pgraft.health WHERE worker = 'WAITING'",
            state);
        return Recover.WhyNotPrimary(session);
    });
}

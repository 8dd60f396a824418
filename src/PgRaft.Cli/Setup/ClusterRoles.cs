// The roles of members and of tokens, with their rights and their lines in pg_hba.conf.
// Threading: one thread. Failure: CommandException; each change is one transaction.
using PgRaft.Cli.Cluster;

namespace PgRaft.Cli.Setup;

internal static class ClusterRoles
{
    private const string Role = ReplicationLogin.Role;

    public static string[] RulesFor(string[] networks) =>
    [
        .. networks.DefaultIfEmpty("all").SelectMany(network => (string[])
        [
            $"hostssl replication,postgres {Role} {network} scram-sha-256",
            $"hostssl postgres +pgraft_join {network} scram-sha-256",
        ]),
        $"host all,replication {Role},+pgraft_join all reject",
    ];

    /// <summary>Whether a rule of pg_hba.conf is about these roles.</summary>
    public static bool IsOwnRule(string rule) =>
        rule.Split(' ', ',').Any(word => word is Role or "+pgraft_join");

    /// <summary>With the extension, unless they exist.</summary>
    public static void Create(Session session, ReplicationLogin login)
    {
        if (Exist(session))
        {
            return;
        }

        string schema = session.IsTrue("to_regnamespace('public') IS NULL") ? "pgraft" : "public";
        session.Execute($"""
            BEGIN READ WRITE;
            SET LOCAL synchronous_commit = on;
            CREATE SCHEMA IF NOT EXISTS {schema};
            CREATE EXTENSION IF NOT EXISTS pgraft SCHEMA {schema};
            ALTER EXTENSION pgraft UPDATE
            """);
        session.Execute($"""
            CREATE ROLE pgraft_join NOLOGIN;
            CREATE ROLE {Role} LOGIN REPLICATION IN ROLE pgraft_admin, pg_monitor
                PASSWORD '{ReplicationLogin.VerifierOf(login.Password)}';
            GRANT CONNECT ON DATABASE postgres TO {Role}, pgraft_join;
            GRANT USAGE ON SCHEMA {session.Schema} TO {Role};
            GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean),
                pg_stat_file(text, boolean), pg_read_binary_file(text),
                pg_read_binary_file(text, bigint, bigint, boolean),
                pgraft.add_token, pgraft.revoke_token TO {Role};
            GRANT USAGE ON SCHEMA pgraft TO pgraft_join;
            GRANT EXECUTE ON FUNCTION pgraft.enroll TO pgraft_join;
            COMMIT
            """);
    }

    /// <summary>The extension stays: the user may have had it before.</summary>
    public static void Drop(Session session)
    {
        if (Exist(session))
        {
            session.AllowWrites();
            session.Execute($"DROP OWNED BY {Role}, pgraft_join; DROP ROLE {Role}, pgraft_join");
        }
    }

    public static bool Exist(Session session) =>
        session.IsTrue("to_regrole($1) IS NOT NULL", Role);
}

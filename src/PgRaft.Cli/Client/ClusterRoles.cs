// The roles of members and of tokens, with their rights and their lines in pg_hba.conf.
// Threading: one thread. Failure: CommandException; each change is one transaction.
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Client;

internal static class ClusterRoles
{
    /// <summary>An SQL expression that revokes all tokens. Otherwise those that were revoked after
    /// the data was saved would be valid again.</summary>
    public const string EndTokens = """
        (SELECT count(pgraft.revoke_token(substring(rolname FROM '^pgraft_token_(.*)')))
        FROM pg_roles WHERE starts_with(rolname, 'pgraft_token_'))
        """;

    private const string Role = ReplicationLogin.Role;

    /// <summary>Whether a rule of pg_hba.conf is about these roles.</summary>
    public static bool IsOwnRule(string rule) =>
        rule.Split(' ', ',').Any(word => word is Role or "+pgraft_join");

    /// <summary>Creates the roles and the extension, unless the roles exist.</summary>
    public static void Create(Session session, ReplicationLogin login)
    {
        if (!Exist(session))
        {
            Install(session, login, "ALTER EXTENSION pgraft UPDATE");
        }
    }

    /// <summary>Adds what is missing. The extension keeps its version, because other members may
    /// still run an older release.</summary>
    public static void Repair(Session session, ReplicationLogin login) =>
        Install(session, login, "");

    /// <summary>Sets this cluster's password, and revokes all tokens. This is for a database that
    /// comes from another cluster or generation, whose password and tokens must not open this
    /// one.</summary>
    public static void TakeOver(Session session, ReplicationLogin login, bool updates = false)
    {
        Install(session, login, updates ? "ALTER EXTENSION pgraft UPDATE" : "");
        session.AllowWrites();
        session.Value(EndTokens);
    }

    /// <summary>Tries the statements for the extension, the roles and a token, and rolls them back.
    /// The server need not have loaded pgraft. After a failure the session is of no use.</summary>
    /// <param name="session">A superuser's session.</param>
    /// <param name="updates">Whether an older version of the extension will be updated.</param>
    /// <param name="advice">What the user can do if the database refuses them.</param>
    public static void Rehearse(Session session, bool updates, string advice)
    {
        string[] libraries = Libraries.OfUser(session.Setting(Libraries.Setting));
        var login = new ReplicationLogin(JoinToken.NewPassword());
        try
        {
            Install(session, login, updates ? "ALTER EXTENSION pgraft UPDATE" : "", end: "");
            session.Value(
                "pgraft.add_token('trial'::text, $1::text, interval '1 hour')",
                ReplicationLogin.VerifierOf(login.Password));
            session.Value(EndTokens);
            session.Execute("ROLLBACK");
        }
        catch (CommandException e) when (e.SqlState is not null)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"the database postgres refuses pgraft's extension or roles: {e.Message}",
                "The cause can be an event trigger, an object of the same name, or a preloaded "
                    + $"library ({string.Join(", ", libraries.DefaultIfEmpty("there is none"))}). "
                    + "A password policy must accept SCRAM verifiers, as with "
                    + $"credcheck.encrypted_password_allowed = on. {advice}",
                e.Detail);
        }
    }

    /// <summary>Drops pgraft's roles. The extension stays, because the user may have had it
    /// before.</summary>
    public static void Drop(Session session)
    {
        if (Exist(session))
        {
            session.AllowWrites();
            session.Execute(HowToDrop(session)!);
        }
    }

    /// <summary>Returns the statements that drop pgraft's roles, or null if none of them
    /// exists. Tokens alone do not count, because a removal by release 1.3 has left them.
    /// </summary>
    public static string? HowToDrop(Session session) => (string?)session.Value($"""
        (SELECT format('DROP OWNED BY %s; DROP ROLE %1$s;', string_agg(rolname, ', '))
        FROM pg_roles
        WHERE rolname IN ('pgraft_join', '{Role}')
            OR rolname ~ '^pgraft_(pooler_[0-9a-f]+|token_[0-9a-z]+)$'
        HAVING bool_or(NOT starts_with(rolname, 'pgraft_token_')))
        """);

    public static bool Exist(Session session) =>
        session.IsTrue("to_regrole($1) IS NOT NULL", Role);

    private static void Install(
        Session session, ReplicationLogin login, string update, string end = "COMMIT")
    {
        string schema = session.IsTrue("to_regnamespace('public') IS NULL") ? "pgraft" : "public";
        session.Execute($"""
            BEGIN READ WRITE;
            CREATE SCHEMA IF NOT EXISTS {schema};
            CREATE EXTENSION IF NOT EXISTS pgraft SCHEMA {schema};
            {update}
            """);
        foreach (string role in (string[])["pgraft_join", Role])
        {
            if (session.IsTrue("to_regrole($1) IS NULL", role))
            {
                session.Execute($"CREATE ROLE {role}");
            }
        }

        session.Execute($"""
            ALTER ROLE {Role} LOGIN REPLICATION VALID UNTIL 'infinity'
                PASSWORD '{ReplicationLogin.VerifierOf(login.Password)}';
            GRANT pgraft_admin, pg_monitor TO {Role};
            GRANT CONNECT ON DATABASE postgres TO {Role}, pgraft_join;
            GRANT USAGE ON SCHEMA {session.Schema} TO {Role};
            GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean),
                pg_stat_file(text, boolean), pg_read_binary_file(text),
                pg_read_binary_file(text, bigint, bigint, boolean),
                pgraft.add_token, pgraft.revoke_token TO {Role};
            GRANT USAGE ON SCHEMA pgraft TO pgraft_join;
            GRANT EXECUTE ON FUNCTION pgraft.enroll TO pgraft_join;
            {end}
            """);
    }
}

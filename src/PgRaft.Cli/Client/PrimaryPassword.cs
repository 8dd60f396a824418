// Finds out which replication password the primary takes during a rotation. This host's own data
// cannot tell: a standby that is locked out does not get the change, and may even be down.
// Threading: all servers are asked at once, so that a lost one delays nothing. Failure: none.
using Npgsql;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Client;

internal static class PrimaryPassword
{
    // It is null on a standby. A primary that was replaced unawares has no majority.
    private const string HasMajority = """
        (SELECT quorum IS TRUE FROM pgraft.health WHERE NOT pg_is_in_recovery())
        """;

    /// <summary>Returns null if no primary answers. One without a majority counts only if there is
    /// no other, because it may be waiting for this very server.</summary>
    public static ReplicationLogin? Find(ClusterAccess cluster, NewSecrets secrets)
    {
        // The present password is tried first, because each failure is a line in a server's log.
        ReplicationLogin[] logins = cluster.Login?.Password == secrets.Password
            ? [new(secrets.Password), new(secrets.OldPassword)]
            : [new(secrets.OldPassword), new(secrets.Password)];
        var pending = cluster.SavedServers().Values.Select(server => Task.Factory.StartNew(
            () => Ask(server, logins), TaskCreationOptions.LongRunning)).ToList();
        ReplicationLogin? found = null;
        while (pending.Count > 0)
        {
            int done = Task.WaitAny([.. pending]);
            var (login, hasMajority) = pending[done].Result;
            if (hasMajority)
            {
                return login;
            }

            found ??= login;
            pending.RemoveAt(done);
        }

        return found;
    }

    private static (ReplicationLogin?, bool) Ask(Endpoint server, ReplicationLogin[] logins)
    {
        try
        {
            using var session = logins[0].Open(server, Session.Brief);
            return (bool?)session.Value(HasMajority) is { } has ? (logins[0], has) : default;
        }
        catch (CommandException e)
        {
            return e.SqlState == PostgresErrorCodes.InvalidPassword && logins.Length > 1
                ? Ask(server, logins[1..])
                : default;
        }
    }
}

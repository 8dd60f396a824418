// Asks the former servers of a cluster whether one of them has begun it again. An operation does
// that just before it starts a generation, because its plan may be hours old by then.
//
// A restore and an upgrade make a new password, so a server that refuses all passwords that this
// host knows belongs to another generation.
// Threading: all servers are asked at once, because the database is down meanwhile. Failure: none.
using Npgsql;
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Steps;

/// <param name="Running">The servers of another generation.</param>
/// <param name="Silent">The servers that have not told.</param>
internal sealed record Rivals(Endpoint[] Running, Endpoint[] Silent)
{
    /// <param name="servers">The former servers, without this host's.</param>
    /// <param name="own">This host's access, with its present password if it has one.</param>
    /// <param name="ended">The logins of generations that this host has ended. Their standbys may
    /// still run, but none of their servers may be a primary.</param>
    public static Rivals Ask(
        IEnumerable<Endpoint> servers, ClusterAccess own, IEnumerable<ReplicationLogin?> ended)
    {
        var logins = ended.Append(own.Login).OfType<ReplicationLogin>().Distinct().ToArray();
        var answers = servers.Distinct().ToDictionary(at => at, at => Task.Factory.StartNew(
            () => IsRival(at, own, logins), TaskCreationOptions.LongRunning));
        return new(
            [.. answers.Keys.Where(at => answers[at].Result == true)],
            [.. answers.Keys.Where(at => answers[at].Result is null)]);
    }

    /// <param name="output">Warns of silent servers, because they prove nothing.</param>
    /// <param name="follow">The command with which this host would follow a rival.</param>
    public void RequireNone(Output output, string follow)
    {
        if (Running is [var rival, ..])
        {
            throw new CommandException(
                ExitCode.Refused,
                $"the cluster has begun again at {rival}, so this server would be a second primary",
                $"Stop this server if it runs, get a token there, and run \"{follow}\" here. If "
                    + "that cluster is to be given up instead, stop its servers first.");
        }

        foreach (var server in Silent)
        {
            output.Step(
                "Warning",
                $"{server} does not answer. If the cluster was begun again there, keep it stopped");
        }
    }

    private static bool? IsRival(Endpoint server, ClusterAccess own, ReplicationLogin[] logins)
    {
        foreach (var login in logins)
        {
            try
            {
                // A recovery keeps the password, so then only the identity differs.
                using var session = login.Open(server, Session.Brief);
                return !session.IsTrue("pg_is_in_recovery()") && (login != own.Login
                    || (GenerationId.InServerList(own.ServerList) is { } ours
                        && GenerationId.Ask(session) is { } theirs && theirs != ours));
            }
            catch (CommandException e)
            {
                if (e.SqlState != PostgresErrorCodes.InvalidPassword)
                {
                    return null;
                }
            }
        }

        return logins is [] ? null : true;
    }
}

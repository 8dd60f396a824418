// What a host that has only a token can ask a member for.
// Threading: one thread. Failure: CommandException with the likely cause.
using Npgsql;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Client;

internal static class TokenLogin
{
    public static Enrollment Fetch(Endpoint member, JoinToken token) =>
        FetchAny(member, token) is { Rotation: null } enrollment
            ? enrollment
            : throw new CommandException(
                ExitCode.Refused, "the cluster's secrets are being replaced",
                "Finish \"pgraft rotate\" first, and join with a new token.");

    public static Enrollment FetchAny(Endpoint member, JoinToken token)
    {
        using var session = LogIn(member, token);
        return Fetch(session);
    }

    public static Enrollment Fetch(Session session) =>
        Enrollment.Parse(session.Bytes("pgraft.enroll()::text"));

    public static Session LogIn(Endpoint member, JoinToken token)
    {
        try
        {
            return Session.Open(member, token.Role, token.Password, Session.Patient);
        }
        catch (CommandException e) when (e.SqlState is PostgresErrorCodes.InvalidPassword
            or PostgresErrorCodes.InvalidAuthorizationSpecification)
        {
            throw new CommandException(
                ExitCode.Refused, $"{member} does not accept the token from this host",
                "It has expired, was revoked or is another cluster's: run \"pgraft token\" on a "
                    + "member. Or pgraft's block in pg_hba.conf there lacks this host's network.",
                e.Message);
        }
        catch (CommandException e) when (e.SqlState is null)
        {
            throw new CommandException(
                ExitCode.Unavailable, $"no server at {member} accepts this token",
                "Name a member and PostgreSQL's port, as \"pgraft token\" prints them, and check "
                    + "that the token is valid and that no firewall is in the way.",
                e.Message);
        }
    }
}

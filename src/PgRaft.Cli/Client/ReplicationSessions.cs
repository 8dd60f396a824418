// Sessions of the members' role on other servers.
// Threading: any thread. Failure: CommandException.
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Client;

internal static class ReplicationSessions
{
    public static Session Open(this ReplicationLogin login, Endpoint server, int seconds) =>
        Session.Open(server, ReplicationLogin.Role, login.Password, seconds);
}

// Finds the cluster with the token alone, for a container that has no server to ask, or one that
// may have been removed. A server that takes the token has proved that it knows it (Session.cs).
// Threading: one caller; the servers are asked at the same time. Failure: none; a server that does
// not answer in time has said nothing.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

/// <param name="Sight">What the server has said.</param>
/// <param name="Contact">The primary if there is one, and otherwise the server that has answered.
/// </param>
/// <param name="Login">The members' replication login, or null if there is no primary.</param>
internal sealed record Survey(Sight Sight, Endpoint Contact, ReplicationLogin? Login)
{
    /// <summary>Returns the first answer that leads to a primary, or else any answer, or null if no
    /// server answers in time. Each server's failure, or null, is passed to the last argument.
    /// </summary>
    public static Survey? Take(
        LocalServer own, IEnumerable<Endpoint> servers, JoinToken token, TimeSpan limit,
        Action<Endpoint, CommandException?> note)
    {
        var pending = servers.Select(server => Task.Factory.StartNew(
            () => Ask(own, server, token, note), TaskCreationOptions.LongRunning)).ToList();
        long giveUpMs = Environment.TickCount64 + (long)limit.TotalMilliseconds;
        Survey? best = null;
        while (best?.Sight.Seats is null && pending.Count > 0 && Task.WaitAny(
            [.. pending], (int)Math.Max(0, giveUpMs - Environment.TickCount64)) is >= 0 and var i)
        {
            best = pending[i].Result ?? best;
            pending.RemoveAt(i);
        }

        return best;
    }

    /// <summary>Lists the cluster's nodes. The host of a silent read replica is null.</summary>
    public static Seat[] ReadSeats(Session session) =>
    [
        .. from node in session.ReadNodes()
           let isReplica = node.Host is null
           let isSilent = isReplica
               ? node.Server is null
               : node is { Role: "unknown" } or { Role: "witness", Note: not null }
           select new Seat(node.NodeId, node.Host ?? node.Server?.Host, isSilent, isReplica),
    ];

    private static Survey? Ask(
        LocalServer own, Endpoint server, JoinToken token, Action<Endpoint, CommandException?> note)
    {
        Survey? known = null;
        try
        {
            // The login alone shows that a cluster exists. That is noted first, because a primary
            // without a majority accepts the token, but then refuses the enrollment.
            using var session = TokenLogin.LogIn(server, token);
            known = new(new(server.Host, null), server, null);
            var enrollment = TokenLogin.Fetch(session);
            var login = ReplicationLogin.Parse(enrollment.Passfile);
            var member = own.HasNoServer ? null : Journal.Read(own)?.Membership;
            using var primary = new ClusterAccess(own, new(isJson: false))
            {
                Contacts = [server],
                Login = login,
            }.OpenPrimaryOrGiveUp(Session.Brief);

            // Only a leader with its majority knows that the list is the present one.
            primary.Value($"{primary.Schema}.pgraft_log_sync_with_leader()");
            var sight = new Sight(server.Host, ReadSeats(primary))
            {
                IsOwnDatabase = member is null || member.SystemId == enrollment.SystemId,
                IsSuccessor = member is not null && MajorChange.LeadsTo(own, member, enrollment),
            };
            note(server, null);
            return new(sight, primary.Server, login);
        }
        catch (CommandException e)
        {
            note(server, e);
            return known;
        }
    }
}

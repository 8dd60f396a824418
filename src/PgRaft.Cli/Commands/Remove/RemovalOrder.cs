// Takes a node out of the cluster for good, also in the middle of a change of site.
//
// During such a change a server may be on neither list, or have a role that its host does not know
// of yet. The change's record knows that server, and would list it again unless it is told.
// Threading: one thread. Failure: CommandException; it can be repeated.
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed class RemovalOrder(Session session, Output output)
{
    private bool _hasWarned;

    /// <summary>Returns the id of a node, which may be between its two roles.</summary>
    public int Find(string name)
    {
        try
        {
            return session.FindNode(name);
        }
        catch (CommandException e) when (e.Code == ExitCode.Usage)
        {
            var record = ReadChange()?.Record;
            if (record?.Servers.FirstOrDefault(s => s.IsCalled(name)) is { } server
                && record.Unlisted.Contains(server.NodeId))
            {
                return server.NodeId;
            }

            throw;
        }
    }

    /// <summary>Whether this host's server takes part in an unfinished change of site, and no other
    /// server has its node id by now.</summary>
    public bool IsInChange(LocalMember member) =>
        ReadChange()?.Record.Servers.Any(
            server => server.NodeId == member.NodeId && server.Server == member.Server) == true
        && SiteChange.ReadRows(session).GetValueOrDefault(member.NodeId) switch
        {
            null => true,
            { Role: MemberRows.Replica } => Admission.IsListedReplica(session, member),
            { Role: "witness" } => false,
            var row => (row.Server ?? member.Server) == member.Server
                && Admission.NodeAt(session, member) == member.NodeId,
        };

    public void Run(int nodeId)
    {
        bool isListed = true;
        Wait.WhileRefused(output, () => true, () =>
        {
            if (ReadChange() is var (record, revision))
            {
                Release(record, revision, nodeId);
                isListed = SiteChange.ReadRows(session).ContainsKey(nodeId);
            }
        });
        if (isListed)
        {
            Sparing.Remove(session, nodeId, output);
        }
    }

    private void Release(SiteRecord record, long revision, int nodeId)
    {
        var next = record with { Unlisted = [.. record.Unlisted.Except([nodeId])] };
        if (record.Unlisted.Contains(nodeId)
            && Records.Of(session)?.Set(SiteRecord.Name, revision, next.ToJson()) is null)
        {
            throw new CommandException(
                ExitCode.Refused, $"a \"pgraft {SiteChange.Verb}\" is changing the members",
                "Run this again when it has ended.");
        }
    }

    // A record of another release must not keep a lost server in the cluster.
    private (SiteRecord Record, long Revision)? ReadChange()
    {
        try
        {
            return SiteRecord.Read(session);
        }
        catch (CommandException e) when (e.Message == SiteRecord.Unreadable)
        {
            if (!_hasWarned)
            {
                _hasWarned = true;
                output.Step("Warning", $"{e.Message}; that change may keep this node listed");
            }

            return null;
        }
    }
}

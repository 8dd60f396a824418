// The errors that say where the leader is, or why there is none: the same words for every request.
// Threading: any thread; pictures of the node's state now. Failure: none.
using System.Globalization;

using PgRaft.Consensus;
using PgRaft.Core;

namespace PgRaft.Server.Requests;

internal sealed class ClusterErrors(
    IRaftNode node, LeadershipWatch watch, int selfId, bool isReplica = false)
{
    private const string MajorityHint =
        "A leader needs a majority of the members; check that they run and reach each other.";

    /// <summary>Throws unless the node holds a configuration and has not been removed.</summary>
    public void RequireCluster()
    {
        if (isReplica)
        {
            throw OnReplica();
        }

        var status = node.Status;
        if (RemovedFrom(status) is { } removed)
            throw removed;
        if (status.Role == NodeRole.Waiting)
        {
            throw new PgraftException(
                StatusCode.WrongState,
                "this node belongs to no cluster yet",
                null,
                "Create one with pgraft_init(), or let the leader of a cluster add this node with "
                    + "pgraft_add_node().");
        }
    }

    /// <summary>The error of a read replica, for whatever needs a member.</summary>
    public static PgraftException OnReplica() => new(
        StatusCode.WrongState, "this server is a read replica", null, "Run it on a member.");

    /// <summary>The error of a node that was removed from its cluster; null = it was not.</summary>
    public static PgraftException? RemovedFrom(NodeStatus status) => status.RemovedIndex == 0
        ? null
        : new PgraftException(
            StatusCode.WrongState,
            "this node was removed from the cluster",
            string.Create(
                CultureInfo.InvariantCulture, $"As of log index {status.RemovedIndex}."),
            "Use another member. To bring this node back, add it on the leader with "
                + "pgraft_add_node().");

    /// <summary>The error of a node that is no member yet, whose requests no leader takes; null =
    /// it is one. What it waits for may come at any time.</summary>
    public static PgraftException? NoMemberYet(NodeStatus status) =>
        status.Role != NodeRole.Passive
            ? null
            : new PgraftException(
                StatusCode.WrongState,
                "this node is not a member of the cluster yet",
                "A leader is bringing it up to date, or has not notified it yet that it was added.",
                "Use another member until pgraft_add_node() has added this one.");

    /// <summary>A leader's refusal that concerns its machine and not the request: the next leader
    /// may take it.</summary>
    public static PgraftException OfLeader(int leaderId, PgraftException refusal) => new(
        refusal.Code,
        string.Create(
            CultureInfo.InvariantCulture,
            $"the leader, node {leaderId}, did not accept the request - {refusal.Message}"),
        refusal.Detail,
        refusal.Hint,
        refusal);

    /// <summary>Throws unless this node leads.</summary>
    public void RequireLeader(string action)
    {
        if (node.Status.Role != NodeRole.Leader)
            throw NeedsLeader(action);
    }

    /// <summary>The error for what only a leader can do: where it is, or why there is none.
    /// </summary>
    public PgraftException NeedsLeader(string action) => FindLeader() is null
        ? new PgraftException(
            StatusCode.NoLeader,
            $"cannot {action} - the cluster has no leader",
            Report(),
            MajorityHint)
        : NotLeader(action);

    public PgraftException NotLeader(string action)
    {
        var leader = FindLeader();
        return new PgraftException(
            StatusCode.NotLeader,
            $"cannot {action} - this node is not the leader",
            leader is null ? Report() : null,
            leader is null ? null : $"Run it on the leader: {Describe(leader)}.");
    }

    /// <summary>Why no leader has taken a request, as things are now.</summary>
    public PgraftException NoLeader()
    {
        var status = node.Status;
        if (status.LeaderTrouble is { } trouble)
        {
            return new PgraftException(
                StatusCode.NoLeader,
                "this node cannot reach the leader",
                $"{char.ToUpperInvariant(trouble[0])}{trouble[1..]}.",
                "Check firewalls and routes from this host to that address and port; until then "
                    + "use another member.");
        }

        return status.LeaderId == 0
            ? new PgraftException(
                StatusCode.NoLeader, "the cluster has no leader", Report(), MajorityHint)
            : new PgraftException(
                StatusCode.NoLeader,
                "no leader accepted the request in time",
                string.Create(CultureInfo.InvariantCulture, $"Node {status.LeaderId} leads now."),
                "Run it again.");
    }

    public PgraftException ReadTimedOut(int timeoutMs)
    {
        var status = node.Status;
        if (status.LeaderId == 0 || status.LeaderTrouble is not null)
        {
            return NoLeader();
        }

        string message = string.Create(
            CultureInfo.InvariantCulture,
            $"no majority of the members confirmed the read within {timeoutMs} ms");
        return new PgraftException(StatusCode.TimedOut, message, Report());
    }

    /// <summary>Since when no leader is known, and how many members answer.</summary>
    public string Report()
    {
        var leaderless = watch.LeaderlessFor;
        string since = leaderless > TimeSpan.Zero
            ? string.Create(
                CultureInfo.InvariantCulture,
                $"No leader known for {leaderless.TotalSeconds:0.0} s; ")
            : string.Empty;
        return since + Answering();
    }

    private string Answering()
    {
        var members = node.GetMembers();
        int answering = members.Count(m => m.Address.NodeId == selfId || m.IsActive == true);
        int unknown = members.Count(m => m.Address.NodeId != selfId && m.IsActive is null);
        string text = string.Create(
            CultureInfo.InvariantCulture, $"{answering} of {members.Count} members answer");
        return unknown == 0
            ? text + "."
            : string.Create(
                CultureInfo.InvariantCulture, $"{text}; the state of {unknown} is not known here.");
    }

    private MemberAddress? FindLeader()
    {
        int leaderId = node.Status.LeaderId;
        return leaderId == 0 || leaderId == selfId
            ? null
            : node.GetMembers().FirstOrDefault(m => m.Address.NodeId == leaderId)?.Address;
    }

    private static string Describe(MemberAddress member)
    {
        string host = member.Host.Contains(':', StringComparison.Ordinal)
            ? $"[{member.Host}]"
            : member.Host;
        return string.Create(
            CultureInfo.InvariantCulture, $"node {member.NodeId} at {host}:{member.Port}");
    }
}

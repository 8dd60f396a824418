// What a leader tells a node outside the log: that it is about to be added, that it was removed.
//
// Threading: no state. Failure: a node that refuses is a PgraftException; one that does not answer
// is asked again until the caller's token ends the wait.
using System.Diagnostics;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Transport;
using PgRaft.Consensus.Transport.Security;
using PgRaft.Core;

namespace PgRaft.Consensus.Membership;

/// <summary>The beginning and the end of a node's membership, as it is told of them.</summary>
internal static class Invitation
{
    private const string IdentityHint =
        "Check pgraft.cluster_id and pgraft.node_id there, and the address given here.";

    private const string VersionHint =
        "Install this cluster's release of pgraft there, restart that server, and add it again.";

    private const string FoundingHint =
        "It has created a cluster of its own, with log entries. If they are not needed, stop "
        + "its server, remove pgraft.initial_cluster from its settings, empty its pgraft.data_dir, "
        + "start it, and add it again.";

    private const string KeyHint =
        "A member of a managed database must be a copy of it: stop that server, copy the primary "
        + "there with pg_basebackup, and add it again. Check its pgraft.node_id and release, too.";

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    // A node that has just been started, or has lost a connection, is reached by then.
    private static readonly TimeSpan MinWait = TimeSpan.FromSeconds(2);

    /// <summary>Asks a node to join; returns when it is ready to be sent the log.</summary>
    /// <param name="peer">The node.</param>
    /// <param name="term">The term this node leads.</param>
    /// <param name="lastIndex">Index of this node's last log entry.</param>
    /// <param name="timeout">How long one attempt may take.</param>
    /// <param name="token">Ends the waiting.</param>
    /// <exception cref="PgraftException"><see cref="StatusCode.WrongState"/>: it belongs to another
    /// cluster, is another node, has seen a later term, or its version does not fit.</exception>
    /// <exception cref="OperationCanceledException">It did not answer.</exception>
    public static Task JoinAsync(
        Peer peer, long term, long lastIndex, TimeSpan timeout, CancellationToken token) =>
        AskAsync(peer, term, new FrameWriter().Int64(term).Int64(lastIndex), timeout, token);

    /// <summary>Asks a node that joins to connect to the members; returns when it has reached all,
    /// or does not know the question.</summary>
    /// <param name="peer">The node.</param>
    /// <param name="term">The term this node leads.</param>
    /// <param name="lastIndex">Index of this node's last log entry.</param>
    /// <param name="places">The members that are up, as of each attempt.</param>
    /// <param name="electionTimeoutMs">Of this cluster.</param>
    /// <param name="token">Ends the waiting.</param>
    /// <exception cref="PgraftException"><see cref="StatusCode.WrongState"/>: it does not reach one
    /// of them.</exception>
    /// <exception cref="OperationCanceledException">It did not answer.</exception>
    public static async Task ReachAsync(
        Peer peer, long term, long lastIndex, Func<MemberAddress[]> places, int electionTimeoutMs,
        CancellationToken token)
    {
        var limit = Reach.LimitOf(electionTimeoutMs);
        var maxWait = limit * 2 > MinWait ? limit * 2 : MinWait;
        long began = Stopwatch.GetTimestamp();
        while (true)
        {
            var members = places();
            var request = new FrameWriter().Int64(term).Int64(lastIndex);
            Reach.WritePlaces(request, members);
            var missed = await AskAsync(peer, term, request, limit * 2, token)
                .ConfigureAwait(false);
            if (missed is null)
            {
                return;
            }

            if (Stopwatch.GetElapsedTime(began) > maxWait)
            {
                throw DoesNotReach(peer.Address, missed, members);
            }

            // A pause between dials, as below.
            await Task.Delay(RetryPause, token).ConfigureAwait(false);
        }
    }

    /// <summary>Whether a refusal says that the two nodes were founded apart.</summary>
    public static bool IsForFounding(string refusal) =>
        refusal.Contains(Hello.FoundedApart, StringComparison.Ordinal)
            || refusal.Contains(Hello.FoundedApartBefore, StringComparison.Ordinal);

    private static bool IsForKey(string refusal) =>
        refusal.Contains(MemberKey.NotProved, StringComparison.Ordinal);

    private static async Task<Missed?> AskAsync(
        Peer peer, long term, FrameWriter request, TimeSpan timeout, CancellationToken token)
    {
        while (true)
        {
            try
            {
                var answer = await peer.Consensus
                    .CallAsync(MessageType.Join, request, timeout, token).ConfigureAwait(false);
                var body = new BodyReader(answer);
                Judge(peer.Address.NodeId, term, body.Int64(), body.Byte() != 0);
                peer.Contact.Answered();
                return Reach.ReadMissed(ref body);
            }
            catch (PeerUnavailableException e) when (e.IsRefusal)
            {
                throw new PgraftException(
                    StatusCode.WrongState, $"node {peer.Address.NodeId} cannot be added", e.Message,
                    e.IsVersionRefusal ? VersionHint
                        : IsForKey(e.Message) ? KeyHint
                        : IsForFounding(e.Message) ? FoundingHint : IdentityHint,
                    e);
            }
            catch (PeerUnavailableException)
            {
                // A pause between dials, not a wait for an event: it may be starting.
                await Task.Delay(RetryPause, token).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Tells a node that it is not a member in the committed configuration of an index.
    /// </summary>
    /// <returns>Whether it answered.</returns>
    public static async Task<bool> TellRemovedAsync(
        Peer peer, long configurationIndex, TimeSpan timeout, CancellationToken token)
    {
        try
        {
            var request = new FrameWriter().Int64(configurationIndex);
            await peer.Consensus.CallAsync(MessageType.Removed, request, timeout, token)
                .ConfigureAwait(false);
            return true;
        }
        catch (Exception e) when (e is PeerUnavailableException or OperationCanceledException)
        {
            return false;
        }
    }

    /// <summary>Asks whether a node is at its address.</summary>
    /// <returns>Whether it is there and can be talked to; and why the node at that address refuses
    /// to be that node. Neither when nothing answers, or it is the node in a version that does not
    /// fit.</returns>
    public static async Task<(bool IsThere, string? Refusal)> ProbeAsync(
        Peer peer, TimeSpan timeout, CancellationToken token)
    {
        try
        {
            // Says nothing: index 0 is older than any that counts.
            var request = new FrameWriter().Int64(0);
            await peer.Consensus.CallAsync(MessageType.Removed, request, timeout, token)
                .ConfigureAwait(false);
            return (true, null);
        }
        catch (PeerUnavailableException e)
        {
            return (false, e.IsRefusal && !e.IsVersionRefusal ? e.Message : null);
        }
    }

    private static PgraftException DoesNotReach(
        MemberAddress joiner, Missed missed, MemberAddress[] members)
    {
        var member = members.First(m => m.NodeId == missed.NodeId);
        return new PgraftException(
            StatusCode.WrongState,
            $"node {joiner.NodeId} cannot be added: it does not reach node {member.NodeId} at "
            + $"{member.Host}:{member.Port}",
            $"It reports: {missed.Reason}.",
            "Every member must reach every other at its pgraft.address and pgraft.port. If the "
            + $"others cannot reach node {member.NodeId} there, correct these settings on it, "
            + "restart it, and run pgraft_update_node() on the leader.");
    }

    private static void Judge(int nodeId, long term, long theirTerm, bool accepted)
    {
        if (!accepted)
        {
            string reason = theirTerm > term
                ? $"It has seen term {theirTerm}, and this cluster is in term {term}."
                : "It has the log of another cluster or of an earlier membership, or knows a "
                    + "later configuration than this leader.";
            throw new PgraftException(
                StatusCode.WrongState, $"node {nodeId} cannot be added", reason,
                "Its pgraft.data_dir is left from an earlier cluster or membership. Stop its "
                + "server, empty that directory, and add the node again.");
        }
    }
}

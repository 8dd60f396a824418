// When a member may go on alone: only if no node it can reach leads, knows who leads, is one of a
// majority, or has a newer log. What it cannot reach it cannot ask: that the others are gone for
// ever is the operator's word.
// Threading: while no other caller replaces the engine (EngineRunner); Report at any time. Failure:
// PgraftException(WrongState) that says what speaks against it; nothing has changed then.
using System.Globalization;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Transport;
using PgRaft.Core;

namespace PgRaft.Consensus.Recovery;

/// <summary>Asks the others whether they can go on without this member.</summary>
internal sealed class LostMajorityCheck(
    NodeOptions options, EngineLog log, ConfigurationHistory configurations,
    OwnMembership membership, OtherMembers connected, PeerFactory peers, ConsensusLoop loop,
    NodeLifetime life)
{
    // Long enough for a busy machine to answer, however short elections are.
    private static readonly TimeSpan MinWait = TimeSpan.FromSeconds(1);

    private int SelfId => options.Self.NodeId;

    // A leader that has lost its majority goes on leading until the engine notices.
    private int LeaderInTouch =>
        loop.View.LeaderTerm is not null && !loop.HoldsLease ? 0 : loop.LeaderId;

    /// <summary>What this node answers to a member that asks.</summary>
    public NodeReport Report()
    {
        long lastIndex = log.Records.LastIndex;
        return new NodeReport(
            log.Term, LeaderInTouch, log.CommitIndex, lastIndex, log.TermAt(lastIndex));
    }

    /// <summary>Throws unless this member may go on alone.</summary>
    /// <returns>What this node has.</returns>
    public async Task<NodeReport> RequireAsync(CancellationToken caller)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(
            caller, life.Stopping);
        var token = either.Token;
        var members = configurations.Latest.Configuration;
        if (!membership.CountsSelf)
        {
            throw CannotRecover(
                members.IsEmpty
                    ? "this node belongs to no cluster"
                    : "this node is not a member in the last configuration it knows",
                null,
                members.IsEmpty
                    ? "Use pgraft_init() or pgraft_restore()."
                    : "Run it on a member.");
        }

        var own = Report();
        RequireNoLeader(own.LeaderId);
        var inForce = MayBeInForce();
        var others = inForce.SelectMany(c => c.Addresses).Where(a => a.NodeId != SelfId)
            .Distinct().ToArray();
        var answers = await Task.WhenAll(others.Select(a => AskTwiceAsync(a, token)))
            .ConfigureAwait(false);
        token.ThrowIfCancellationRequested();
        foreach (var answer in answers)
        {
            RequireNoLeader(answer.Report?.LeaderId ?? 0);
        }

        RequireNoMajority(inForce, others, answers);
        for (int i = 0; i < others.Length; i++)
        {
            RequireOlder(others[i].NodeId, answers[i].Report, own);
        }

        return own;
    }

    // The newest, and unless it is known to be committed the one before, too, by which others may
    // elect a leader. That one is committed: otherwise no leader would have proposed the newest.
    // What this node made up alone is of no use to others.
    private Configuration[] MayBeInForce()
    {
        var (index, newest) = configurations.Latest;
        var before = configurations.At(index - 1).Configuration;
        return index <= log.CommitIndex || before.Without(SelfId).IsEmpty
            ? [newest]
            : [newest, before];
    }

    // By a change that may be taken back it may be no peer of this node, or one at another address.
    private async Task<Answer> AskTwiceAsync(MemberAddress member, CancellationToken token)
    {
        if (connected.Find(member.NodeId) is { } peer && peer.Address == member)
        {
            return await AskTwiceAsync(peer, token).ConfigureAwait(false);
        }

        await using var past = peers.New(member);
        return await AskTwiceAsync(past, token).ConfigureAwait(false);
    }

    // A connection from before may lead to a machine that is no longer there: the second attempt is
    // made on a new one if the first was not answered.
    private async Task<Answer> AskTwiceAsync(Peer peer, CancellationToken token)
    {
        var first = await AskAsync(peer, token).ConfigureAwait(false);
        return first.Report is null ? await AskAsync(peer, token).ConfigureAwait(false) : first;
    }

    private async Task<Answer> AskAsync(Peer peer, CancellationToken token)
    {
        var maxWait = TimeSpan.FromMilliseconds(options.ElectionTimeoutMs * 2);
        try
        {
            var answer = await peer.Client.CallAsync(
                MessageType.Report, new FrameWriter(),
                maxWait > MinWait ? maxWait : MinWait, token)
                .ConfigureAwait(false);
            return new Answer(true, NodeReport.Read(new BodyReader(answer)));
        }
        catch (PeerUnavailableException e)
        {
            // It said hello, and does not know the question or has no time for it.
            return new Answer(e.RequestLeft, null);
        }
        catch (InvalidDataException)
        {
            return new Answer(true, null);
        }
    }

    /// <summary>Throws when this node has voted or followed since.</summary>
    public void RequireUnchangedSince(NodeReport before)
    {
        var now = Report();
        RequireNoLeader(now.LeaderId);
        if (now.Term != before.Term || now.LastIndex != before.LastIndex)
        {
            throw new PgraftException(
                StatusCode.NotDone, "cannot recover the cluster - an election is under way",
                "Nothing was changed.", "Try again if no leader is elected.");
        }
    }

    private void RequireNoLeader(int leaderId)
    {
        if (leaderId != 0)
        {
            throw CannotRecover(
                leaderId == SelfId
                    ? "this node leads it"
                    : string.Create(CultureInfo.InvariantCulture, $"node {leaderId} leads it"),
                null,
                "The cluster works. Remove lost members with pgraft_remove_node() on the leader.");
        }
    }

    private void RequireNoMajority(
        Configuration[] inForce, MemberAddress[] others, Answer[] answers)
    {
        for (int i = 0; i < inForce.Length; i++)
        {
            // A member that has the newest does not elect by the one before.
            var electing = others
                .Where((_, j) => answers[j].IsThere && (i == 0 || !HasNewest(answers[j].Report)))
                .Select(a => a.NodeId).Append(SelfId).ToHashSet();
            RequireNoMajority(
                inForce[i].Count,
                inForce[i].Addresses.Count(a => electing.Contains(a.NodeId)));
        }
    }

    // Logs with an entry of the same index and term have all before it in common (Ongaro 2014
    // §3.5).
    private bool HasNewest(NodeReport? theirs) =>
        theirs is not null && theirs.LastIndex >= configurations.Latest.Index
        && log.TermAt(theirs.LastIndex) == theirs.LastTerm;

    private static void RequireNoMajority(int members, int answering)
    {
        if (answering > members / 2)
        {
            throw CannotRecover(
                "a majority of the members answers",
                string.Create(
                    CultureInfo.InvariantCulture, $"{answering} of {members} members answer."),
                "They elect a leader automatically. If they do not, see the server logs, and stop "
                + "servers that were removed.");
        }
    }

    private static void RequireOlder(int nodeId, NodeReport? theirs, NodeReport own)
    {
        if (theirs?.IsNewerThan(own) == true)
        {
            throw CannotRecover(
                string.Create(CultureInfo.InvariantCulture, $"node {nodeId} has a newer log"),
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"It ends at index {theirs.LastIndex} of term {theirs.LastTerm}, this node's "
                    + $"at index {own.LastIndex} of term {own.LastTerm}."),
                "Run it on that node. If its data is not needed, stop that node first.");
        }
    }

    private readonly record struct Answer(bool IsThere, NodeReport? Report);

    private static PgraftException CannotRecover(string reason, string? detail, string hint) => new(
        StatusCode.WrongState, $"cannot recover the cluster - {reason}", detail, hint);
}

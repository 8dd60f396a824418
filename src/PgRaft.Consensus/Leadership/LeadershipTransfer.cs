// Handing leadership over on purpose (Ongaro 2014 §3.10): to a member of the operator's choice, or
// before this node stops or is removed.
//
// Why it is hard: voters refuse other candidates for an election timeout, because the leader's
// lease rests on that, and a handover must not take so long. So the leader tells the other to
// campaign early, and the voters accept it (VoteRequests.IsTransferElection). That permission may
// be used at any later time: by a message that was delayed, or twice. Therefore the lease of this
// term is given up permanently before the permission leaves (LeaseCeded,
// Invariants.LeaseBeforeConsent). If the permission is not used, this node campaigns itself, and
// leads in a later term.
//
//   catch up        writes go on
//   closed          writes wait; the target has everything, and has just answered
//   -- up to here it can be called off, and nothing has happened --
//   lease given up  pgraft_is_leader() is false everywhere
//   asked           the target campaigns at once, and usually leads a few milliseconds later
//   outcome         another leads; or none does in time, and this node campaigns itself
//
// Writes that wait are told that this node does not lead once it does not, and go to the new leader
// (ProposalRouter). The time for which they wait is bounded at each step.
// Threading: any thread; one handover at a time (ChangeTurn). Failure: PgraftException as
// IRaftNode says; a broken invariant ends the node.
using System.Diagnostics;
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Transport;
using PgRaft.Core;

namespace PgRaft.Consensus.Leadership;

/// <summary>Hands leadership to another member.</summary>
internal sealed partial class LeadershipTransfer(
    NodeOptions options, ConsensusLoop loop, EngineLog log, OtherMembers others,
    Proposals proposals, CatchUp catchUp, ChangeTurn turn, LeaderClient leaderClient,
    EarlyCampaign campaign, Resignation resignation, NodeLifetime life,
    ILogger logger)
{
    // An election timeout may be a minute, and the worker must end in five seconds.
    private const int LongestStopMs = 2000;
    private Task<int> _completing = Task.FromResult(0);

    /// <summary>What becomes of leadership when the target does not take it.</summary>
    private enum Otherwise
    {
        /// <summary>This node leads on, in a new term.</summary>
        LeadOn,

        /// <summary>This node gives it up all the same.</summary>
        Resign,
    }

    /// <summary>Ends when no transfer is being completed.</summary>
    public Task Completed => _completing;

    /// <summary>Hands leadership to a member, and returns when that leads.</summary>
    /// <param name="targetId">The member; 0 = the best one.</param>
    /// <param name="token">Ends the waiting.</param>
    public async Task ToAsync(int targetId, CancellationToken token)
    {
        var leaderTerm = loop.View.LeaderTerm ?? throw leaderClient.NotLeader();
        var target = targetId == 0 ? BestTarget(leaderTerm.Term) : FindTarget(targetId);
        int leader = await HandOverAsync(leaderTerm, target, Otherwise.LeadOn, token)
            .ConfigureAwait(false);
        if (leader != target.Address.NodeId)
        {
            throw NotTaken(target.Address.NodeId, leader);
        }
    }

    /// <summary>This node is about to stop: another takes over, if one can.</summary>
    public async Task BeforeStopAsync()
    {
        if (loop.View.LeaderTerm is not { } leaderTerm || others.InUse.Length == 0)
        {
            return;
        }

        using var limit = new CancellationTokenSource(
            Math.Min(options.ElectionTimeoutMs, LongestStopMs));
        try
        {
            await HandOverAsync(
                leaderTerm, BestTarget(leaderTerm.Term), Otherwise.Resign, limit.Token)
                .ConfigureAwait(false);
        }
        catch (PgraftException e)
        {
            LogStops(logger, leaderTerm.Term, e.Message);
        }
    }

    private RemoteMember FindTarget(int targetId)
    {
        var target = others.InUse.FirstOrDefault(r => r.Address.NodeId == targetId)
            ?? throw new PgraftException(
                StatusCode.BadArgument, $"node {targetId} is not a member of the cluster");
        return Answers(target.Peer.Contact)
            ? target
            : throw new PgraftException(
                StatusCode.WrongState, $"node {targetId} does not answer",
                target.Peer.LastError,
                "Choose another member, or check that the node is running and reachable.");
    }

    private bool Answers(PeerContact contact) => contact.HeardWithin(options.ElectionTimeout);

    // The member with most of the log, and of several the one that answered last.
    private RemoteMember BestTarget(long term)
    {
        var remotes = others.InUse;
        return remotes.Where(r => Answers(r.Peer.Contact) && !r.Peer.Contact.Failing)
            .MaxBy(r =>
                (loop.ProgressOf(r.Address.NodeId, term).MatchIndex, r.Peer.Contact.LastAnswer))
            ?? throw new PgraftException(
                StatusCode.WrongState,
                remotes.Length == 0 ? "there is no other member" : "no other member answers", null,
                "Leadership can only go to a member that is running and reachable.");
    }

    /// <summary>Gives up leadership to the best member, and also if none takes it.</summary>
    /// <returns>The leader of the next term, or of a later one; 0 when that did not become known in
    /// time, or no member could be asked.</returns>
    public async Task<int> ToAnyAsync(LeaderTerm leaderTerm, CancellationToken token)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(token);
        limit.CancelAfter(catchUp.MaxWait * 4);
        try
        {
            var target = BestTarget(leaderTerm.Term);
            return await HandOverAsync(leaderTerm, target, Otherwise.Resign, limit.Token)
                .ConfigureAwait(false);
        }
        catch (PgraftException)
        {
            return 0;
        }
    }

    // As ToAnyAsync.
    private async Task<int> HandOverAsync(
        LeaderTerm leaderTerm, RemoteMember target, Otherwise otherwise, CancellationToken token)
    {
        turn.BeginTransfer(duringChange: otherwise == Otherwise.Resign);
        LogHandingOver(logger, target.Address.NodeId, leaderTerm.Term);
        try
        {
            await CatchUpAsync(leaderTerm, target, token).ConfigureAwait(false);

            // From here on it is not the caller's to cancel.
            _completing = CompleteAsync(leaderTerm, target, otherwise);
        }
        catch (Exception e)
        {
            LogNotHandedOver(logger, target.Address.NodeId, e.Message);
            turn.EndTransfer();
            throw;
        }

        try
        {
            return await _completing.WaitAsync(token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            throw Unknown(
                $"Node {target.Address.NodeId} was asked to take over, and may still do so.");
        }
    }

    private async Task CatchUpAsync(
        LeaderTerm leaderTerm, RemoteMember target, CancellationToken token)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(token, leaderTerm.Ended);
        bool done = false;
        try
        {
            await catchUp.NearlyAsync(leaderTerm.Term, target, either.Token).ConfigureAwait(false);
            proposals.Close(leaderTerm.Term);
            await catchUp.WhollyAsync(leaderTerm.Term, target, either.Token).ConfigureAwait(false);
            done = !either.IsCancellationRequested;
        }
        catch (OperationCanceledException)
        {
            // Not in time.
        }

        if (!done)
        {
            proposals.Reopen(leaderTerm.Term);
            throw leaderTerm.Ended.IsCancellationRequested
                ? leaderClient.NotLeader()
                : NotCaughtUp(target);
        }
    }

    // Never throws. Not cancellable: the permission that leaves here cannot be taken back.
    private async Task<int> CompleteAsync(
        LeaderTerm leaderTerm, RemoteMember target, Otherwise otherwise)
    {
        long start = Stopwatch.GetTimestamp();
        int leader = 0;
        try
        {
            leader = await HaveTakenAsync(leaderTerm, target).ConfigureAwait(false);
            if (leader == 0)
            {
                await OnTransferTimedOutAsync(leaderTerm, otherwise).ConfigureAwait(false);
                using var limit = Limit(catchUp.MaxWait * 4);
                leader = await NextLeaderAsync(leaderTerm.Term, limit.Token).ConfigureAwait(false);
            }
        }
        catch (Exception) when (life.IsStopping)
        {
            // The node is stopping: the transfer ends with it.
        }
        catch (Exception e)
        {
            life.Fail(e);
        }

        LogOutcome(leaderTerm.Term, target.Address.NodeId, leader, start);
        turn.EndTransfer();
        return leader;
    }

    // The new leader; 0 when there is none in time.
    private async Task<int> HaveTakenAsync(LeaderTerm leaderTerm, RemoteMember target)
    {
        using var limit = Limit(catchUp.MaxWait);
        bool mayCampaign = await SendTimeoutNowAsync(leaderTerm.Term, target, limit.Token)
            .ConfigureAwait(false);
        return mayCampaign
            ? await NextLeaderAsync(leaderTerm.Term, limit.Token).ConfigureAwait(false)
            : 0;
    }

    // The only place that lets another node campaign. False when it certainly will not.
    private async Task<bool> SendTimeoutNowAsync(
        long term, RemoteMember target, CancellationToken deadline)
    {
        loop.Post(new LeaseCeded(term));
        var ceded = loop.View;
        Invariants.LeaseBeforeConsent(
            term, ceded.CededTerm, ceded.Leads(term) ? ceded.LeaseDeadlineNs : 0);
        try
        {
            var request = new FrameWriter().Int64(term).Int64(log.Records.LastIndex);
            var answer = new BodyReader(
                await target.Peer.Consensus
                    .CallAsync(MessageType.TimeoutNow, request, deadline, life.Stopping)
                    .ConfigureAwait(false));
            answer.Int64();
            return answer.Byte() != 0;
        }
        catch (PeerUnavailableException e)
        {
            return e.RequestLeft;
        }
    }

    // The permission may still be used by the target. It is this node's as well, and the voters
    // decide. When this node does not lead any more, an election is under way already.
    private async Task OnTransferTimedOutAsync(LeaderTerm leaderTerm, Otherwise otherwise)
    {
        if (loop.View.LeaderTerm != leaderTerm)
        {
            return;
        }

        if (otherwise == Otherwise.LeadOn)
        {
            await campaign.CampaignAsync(leaderTerm.Term).ConfigureAwait(false);
        }
        else
        {
            await resignation.ResignAsync().ConfigureAwait(false);
        }
    }

    // It leads in earnest, and takes writes, once an entry of its term is committed.
    private async Task<int> NextLeaderAsync(long term, CancellationToken token)
    {
        while (!token.IsCancellationRequested)
        {
            var changed = loop.NextChange();
            if (loop.View.LeaderAfter(term) is not 0 and int leader
                && log.TermAt(log.CommitIndex) > term)
            {
                return leader;
            }

            await changed.WaitAsync(token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return 0;
    }

    private CancellationTokenSource Limit(TimeSpan time)
    {
        var limit = CancellationTokenSource.CreateLinkedTokenSource(life.Stopping);
        limit.CancelAfter(time);
        return limit;
    }

    private PgraftException NotCaughtUp(RemoteMember target)
    {
        int id = target.Address.NodeId;
        var contact = target.Peer.Contact;
        long lag = log.Records.LastIndex - loop.ProgressOf(id, log.Term).MatchIndex;
        return new PgraftException(
            StatusCode.NotDone,
            $"leadership was not transferred: node {id} did not catch up in time",
            Answers(contact)
                ? $"It lacks {lag} log entries, or its disk is slow."
                : $"It does not answer. {target.Peer.LastError}".TrimEnd(),
            "This node still leads. Run it again when the other has caught up (see "
            + "pgraft.replication).");
    }

    private PgraftException NotTaken(int targetId, int leader) => leader == 0
        ? Unknown(
            $"Node {targetId} was asked to take over leadership, and no leader is known yet.")
        : new PgraftException(
            StatusCode.NotDone,
            $"leadership was not transferred: node {targetId} did not take over in time",
            $"Node {leader} leads now.",
            leader == options.Self.NodeId ? "Run it again." : $"Run it again on node {leader}.");

    private static PgraftException Unknown(string why) => new(
        StatusCode.OutcomeUnknown, "the outcome of the leadership transfer is unknown", why,
        "See pgraft_get_leader().");

    private void LogOutcome(long term, int targetId, int leader, long start)
    {
        double elapsedMs = Stopwatch.GetElapsedTime(start).TotalMilliseconds;
        if (leader == targetId)
        {
            LogHandedOver(logger, targetId, term, elapsedMs);
        }
        else
        {
            LogNotHandedOver(
                logger, targetId,
                leader == 0 ? "no leader is known yet" : $"node {leader} leads now");
        }
    }

    [LoggerMessage(131, LogLevel.Information,
        "handing leadership of term {Term} to node {NodeId}")]
    private static partial void LogHandingOver(ILogger logger, int nodeId, long term);

    [LoggerMessage(132, LogLevel.Information,
        "node {NodeId} has taken over leadership of term {Term} within {ElapsedMs:F0} ms")]
    private static partial void LogHandedOver(
        ILogger logger, int nodeId, long term, double elapsedMs);

    [LoggerMessage(133, LogLevel.Information,
        "leadership was not handed to node {NodeId}: {Reason}")]
    private static partial void LogNotHandedOver(ILogger logger, int nodeId, string reason);

    [LoggerMessage(135, LogLevel.Information,
        "the leader of term {Term} stops without handing over leadership: {Reason}")]
    private static partial void LogStops(ILogger logger, long term, string reason);
}

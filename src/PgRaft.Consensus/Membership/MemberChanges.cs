// Adding, removing and moving members, on the leader.
// Threading: any thread; one change at a time (ChangeTurn). Failure: as IRaftNode says; a change
// whose entry was appended but not seen committed has an unknown outcome. A removed node that
// cannot be told learns it when it asks for votes.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Apply;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Node;
using PgRaft.Core;

namespace PgRaft.Consensus.Membership;

/// <summary>Changes the cluster's members.</summary>
internal sealed partial class MemberChanges(
    NodeOptions options, ConsensusLoop loop, EngineLog log, ConfigurationHistory configurations,
    ActiveConfiguration active, OtherMembers others, PeerFactory peers,
    MajorityCheck majority, PlaceCheck places, Admission admission,
    ChangeTurn turn, LeaderClient leader, ILogger logger)
{
    /// <summary>As <see cref="IRaftNode.AddMemberAsync"/>.</summary>
    public async Task AddAsync(
        MemberAddress member, IProgress<JoinProgress>? progress, CancellationToken token)
    {
        var leaderTerm = loop.View.LeaderTerm ?? throw leader.NotLeader();
        string what = $"adding node {member.NodeId}";
        turn.BeginChange(what);
        try
        {
            await majority.RequireAsync(what, token).ConfigureAwait(false);
            if (configurations.Latest.Configuration.Find(member.NodeId) is { } present)
            {
                throw AlreadyMember(present);
            }

            LoopbackRule.RequireAddition(configurations.Latest.Configuration, member);

            await AddCandidateAsync(what, member, leaderTerm, progress, token)
                .ConfigureAwait(false);
        }
        finally
        {
            turn.EndChange();
        }

        LogAdded(logger, member.NodeId, member.Host, member.Port, active.Members.Count);
    }

    // During a change: a second call for the same node would share the candidate with the first and
    // dispose it.
    private async Task AddCandidateAsync(
        string what, MemberAddress member, LeaderTerm leaderTerm, IProgress<JoinProgress>? progress,
        CancellationToken token)
    {
        var candidate = others.BeginJoining(member);
        try
        {
            await admission.BringUpAsync(what, candidate, leaderTerm, progress, token)
                .ConfigureAwait(false);
            var added = (Configuration)configurations.Latest.Configuration.Add(member);
            await ProposeAsync(what, leaderTerm, added, token).ConfigureAwait(false);
        }
        finally
        {
            candidate.Peer.Contact.Advanced = null;
            others.EndJoining(candidate);
        }
    }

    /// <summary>As <see cref="IRaftNode.RemoveMemberAsync"/>.</summary>
    public async Task RemoveAsync(int nodeId, CancellationToken token)
    {
        var leaderTerm = loop.View.LeaderTerm ?? throw leader.NotLeader();
        if (nodeId == options.Self.NodeId)
        {
            throw new PgraftException(
                StatusCode.WrongState, "the leader cannot remove itself while it leads");
        }

        MemberAddress member;
        string what = $"removing node {nodeId}";
        turn.BeginChange(what);
        try
        {
            await majority.RequireAsync(what, token).ConfigureAwait(false);
            member = RequireMember(nodeId);
            await majority.RequireWithoutAsync(nodeId, leaderTerm, token).ConfigureAwait(false);
            await ProposeAsync(
                what, leaderTerm, configurations.Latest.Configuration.Without(nodeId), token)
                .ConfigureAwait(false);
        }
        finally
        {
            turn.EndChange();
        }

        LogRemoved(logger, nodeId, active.Members.Count);
        await TellRemovedAsync(member, token).ConfigureAwait(false);
    }

    /// <summary>As <see cref="IRaftNode.UpdateMemberAsync"/>.</summary>
    public async Task MoveAsync(MemberAddress member, CancellationToken token)
    {
        // Of before the configuration is read: in a later term another may be in force.
        var leaderTerm = loop.View.LeaderTerm ?? throw leader.NotLeader();
        string what = $"changing the address of node {member.NodeId}";
        turn.BeginChange(what);
        try
        {
            await majority.RequireAsync(what, token).ConfigureAwait(false);
            var configuration = configurations.Latest.Configuration;
            if (RequireMember(member.NodeId) != member)
            {
                LoopbackRule.RequireMove(configuration, member);
                await places.RequireFreeAsync(what, member, token).ConfigureAwait(false);
                await places.RequireThereAsync(what, member, leaderTerm, token)
                    .ConfigureAwait(false);
                await ProposeAsync(what, leaderTerm, configuration.With(member), token)
                    .ConfigureAwait(false);
                LogMoved(logger, member.NodeId, member.Host, member.Port);
            }
        }
        finally
        {
            turn.EndChange();
        }
    }

    // One voter more or less at most, so that every majority of before has a member in common with
    // every one of after. It takes effect before it is committed.
    private async Task ProposeAsync(
        string what, LeaderTerm leaderTerm, Configuration configuration, CancellationToken token)
    {
        var pending = log.ProposeConfiguration(leaderTerm.Term, configuration)
            ?? throw leader.NotLeader();
        loop.Post(new EntriesAppended());
        try
        {
            await pending.Outcome.WaitAsync(token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            throw PendingProposal.Unknown(
                $"{what}: the configuration was sent as log index {pending.Index}, but not "
                + "committed in time.");
        }
    }

    // Of a configuration that is committed, which the next leader has, too: with the change begun,
    // and this leadership confirmed.
    private MemberAddress RequireMember(int nodeId) =>
        configurations.Latest.Configuration.Find(nodeId)
        ?? throw new PgraftException(StatusCode.WrongState, $"node {nodeId} is not a member");

    // Nothing rests on it; so it is tried once, and a node that is down is not waited for long.
    private async Task TellRemovedAsync(MemberAddress member, CancellationToken token)
    {
        var timeout = TimeSpan.FromMilliseconds(Math.Min(options.ElectionTimeoutMs, 1000));
        await using var peer = peers.New(member);
        long since = configurations.AbsentSince(member.NodeId, log.CommitIndex);
        if (!await Invitation.TellRemovedAsync(peer, since, timeout, token).ConfigureAwait(false))
        {
            LogNotTold(logger, member.NodeId);
        }
    }

    private static PgraftException AlreadyMember(MemberAddress present) => new(
        StatusCode.WrongState, $"node {present.NodeId} is already a member",
        $"It is at {present.Host}:{present.Port}.",
        $"To give the id to another server, remove this one first with "
        + $"pgraft_remove_node({present.NodeId}). If it has moved, use pgraft_update_node().");

    [LoggerMessage(127, LogLevel.Information,
        "node {NodeId} could not be notified of its removal; it learns of it when it reaches "
            + "another member")]
    private static partial void LogNotTold(ILogger logger, int nodeId);

    [LoggerMessage(122, LogLevel.Information,
        "node {NodeId} at {Host}:{Port} added: {Members} members")]
    private static partial void LogAdded(
        ILogger logger, int nodeId, string host, int port, int members);

    [LoggerMessage(123, LogLevel.Information, "node {NodeId} removed: {Members} members")]
    private static partial void LogRemoved(ILogger logger, int nodeId, int members);

    [LoggerMessage(124, LogLevel.Information, "the address of node {NodeId} is now {Host}:{Port}")]
    private static partial void LogMoved(ILogger logger, int nodeId, string host, int port);
}

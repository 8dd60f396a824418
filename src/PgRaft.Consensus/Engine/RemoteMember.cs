// A peer as the engine knows it: a voter. The engine's rounds send it nothing: they are told how
// much of the log it has, as the replicator knows.
//
// A vote is one short try, and a silent voter is not waited for once the others have decided,
// because the engine waits for every answer (hazard 6).
// Threading: any thread. Failure: MemberUnavailableException.
using DotNext.IO;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Transport;

namespace PgRaft.Consensus.Engine;

/// <summary>What a voter needs of the node that campaigns.</summary>
internal interface IElectionHost
{
    /// <summary>Its log, term and vote.</summary>
    EngineLog Log { get; }

    /// <summary>Lower election timeout.</summary>
    int ElectionTimeoutMs { get; }

    /// <summary>This node's elections.</summary>
    Ballots Ballots { get; }

    /// <summary>Whether the leader of a term has let this node campaign.</summary>
    bool HasLeaderConsent(long term);

    /// <summary>A peer was asked for its vote, and has answered or not.</summary>
    void Balloted();

    /// <summary>A member says that this node is not one in the committed configuration of an
    /// index, which may be an old one.</summary>
    void ToldRemoved(long configurationIndex, int teller);
}

/// <summary>A voter behind the network.</summary>
internal sealed class RemoteMember(
    MemberAddress address, Peer peer, MemberLink link, IElectionHost host) : Member(address)
{
    private int _disposed;

    /// <inheritdoc/>
    public override bool IsRemote => true;

    /// <summary>The connections to it.</summary>
    public Peer Peer => peer;

    /// <summary>What it is sent as a follower.</summary>
    public MemberLink Link => link;

    private TimeSpan VoteTimeout =>
        TimeSpan.FromMilliseconds(Math.Max(host.ElectionTimeoutMs / 4, 25));

    /// <inheritdoc/>
    public override async Task<Result<bool>> VoteAsync(
        long term, long lastLogIndex, long lastLogTerm, CancellationToken token)
    {
        var request = VoteRequest(term, lastLogIndex, lastLogTerm);
        if (host.HasLeaderConsent(term - 1))
        {
            request.Int64(term - 1);
        }

        var ballot = host.Ballots.Of(MessageType.Vote, term, Address.NodeId);
        var (theirTerm, value) = await AskAsync(MessageType.Vote, request, ballot, token)
            .ConfigureAwait(false);
        if (value != 0)
        {
            ballot.Granted();
        }

        return new Result<bool> { Term = theirTerm, Value = value != 0 };
    }

    /// <inheritdoc/>
    public override async Task<Result<PreVoteResult>> PreVoteAsync(
        long term, long lastLogIndex, long lastLogTerm, CancellationToken token)
    {
        // The leader has found that this node has everything, and wants the election.
        if (host.HasLeaderConsent(term))
        {
            return new Result<PreVoteResult> { Term = term, Value = PreVoteResult.Accepted };
        }

        var request = VoteRequest(term, lastLogIndex, lastLogTerm);
        var ballot = host.Ballots.Of(MessageType.PreVote, term, Address.NodeId);
        var (theirTerm, answer) = await AskAsync(MessageType.PreVote, request, ballot, token)
            .ConfigureAwait(false);
        var value = (PreVoteResult)answer;

        // Hazard 18: the engine ignores the term of a refusal. A member with the longer log but an
        // older term would be refused permanently, and the other for its log.
        if (value != PreVoteResult.Accepted)
        {
            await host.Log.ObserveTermAsync(theirTerm).ConfigureAwait(false);
        }
        else
        {
            ballot.Granted();
        }

        return new Result<PreVoteResult> { Term = theirTerm, Value = value };
    }

    // Hazard 34: the engine expects nothing but an unavailable member or cancellation here;
    // anything else would end its election without a word.
    private async Task<(long Term, byte Answer)> AskAsync(
        MessageType type, FrameWriter request, Ballot ballot, CancellationToken token)
    {
        try
        {
            var call = AskAsync(type, request, token);
            var body = new BodyReader(await UnlessDecidedAsync(call, ballot).ConfigureAwait(false));
            var result = (body.Int64(), body.Byte());
            if (type == MessageType.PreVote && !body.Rest.IsEmpty
                && body.Int64() is > 0 and var configurationIndex)
            {
                host.ToldRemoved(configurationIndex, Address.NodeId);
            }

            return result;
        }
        catch (Exception e)
            when (e is not (OperationCanceledException or MemberUnavailableException))
        {
            throw new MemberUnavailableException(this, e.Message, e);
        }
        finally
        {
            host.Balloted();
        }
    }

    // Hazard 6: a silent member is not waited for when the others have decided.
    private async Task<ReadOnlyMemory<byte>> UnlessDecidedAsync(
        Task<ReadOnlyMemory<byte>> call, Ballot ballot)
    {
        if (await Task.WhenAny(call, ballot.Decided).ConfigureAwait(false) == call)
        {
            return await call.ConfigureAwait(false);
        }

        // It goes on until its deadline, and closes a connection that is silent.
        call.Observe();
        throw new MemberUnavailableException(this, "it had not answered when a majority had");
    }

    /// <inheritdoc/>
    public override Task<Result<ReplicationStatus>> AppendEntriesAsync<TEntry, TList>(
        long term, TList entries, long prevLogIndex, long prevLogTerm, long commitIndex,
        CancellationToken token)
    {
        // Never "unavailable": the replicator decides when a term ends for lack of a majority.
        long matchIndex = link.ProgressIn(term).MatchIndex;
        var result = matchIndex >= prevLogIndex
            ? HeartbeatResult.Replicated
            : HeartbeatResult.Rejected;
        return Task.FromResult(new Result<ReplicationStatus>
        {
            Term = term,
            Value = new ReplicationStatus { Result = result, LastIndex = matchIndex },
        });
    }

    /// <inheritdoc/>
    public override Task<Result<HeartbeatResult>> InstallSnapshotAsync(
        long term, IRaftLogEntry snapshot, long snapshotIndex, IDataTransferObject configuration,
        long configurationVersion, CancellationToken token) =>
        throw new InvariantViolatedException("the engine sends snapshots");

    /// <inheritdoc/>
    protected override void Dispose(bool disposing)
    {
        if (Interlocked.Exchange(ref _disposed, 1) == 0)
        {
            link.Dispose();
            _ = peer.DisposeAsync().AsTask();
        }

        base.Dispose(disposing);
    }

    private async Task<ReadOnlyMemory<byte>> AskAsync(
        MessageType type, FrameWriter request, CancellationToken token)
    {
        try
        {
            var answer = await peer.Consensus.CallAsync(type, request, VoteTimeout, token)
                .ConfigureAwait(false);
            peer.Contact.Answered();
            return answer;
        }
        catch (PeerUnavailableException e)
        {
            peer.Contact.AttemptFailed();
            throw new MemberUnavailableException(this, e.Message, e);
        }
    }

    private static FrameWriter VoteRequest(long term, long lastLogIndex, long lastLogTerm) =>
        new FrameWriter().Int64(term).Int64(lastLogIndex).Int64(lastLogTerm);
}

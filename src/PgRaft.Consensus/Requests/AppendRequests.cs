// What this node does with a leader's appends, whole or in parts: each is a heartbeat, and is
// answered when its entries are on disk and the configuration in them is in use. A refused append
// says where the logs part.
//
// Entries go straight into the log. The engine only hears who leads which term, and not from every
// message: it would wake a thread twice for each (EngineFollowing, hazard 50).
// Threading: called concurrently for different connections; appends take turns with votes. Failure:
// as PeerRequests.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Transport;

namespace PgRaft.Consensus.Requests;

/// <summary>Answers the leader.</summary>
internal sealed class AppendRequests(
    NodeOptions options, EngineLog log, EngineFollowing following, VoteLockout lockout,
    DiskWatch disk, MemberVersions versions, MembershipKeeper keeper, LeaderContact leader,
    PeerAdmission admission, RequestTurn turn) : IDisposable
{
    // Their count, which is 0.
    private static readonly ReadOnlyMemory<byte> NoEntries = new byte[sizeof(int)];
    private readonly AppendInbox _parts = new(TimeProvider.System);

    /// <inheritdoc/>
    public void Dispose() => _parts.Dispose();

    /// <summary>Takes an append.</summary>
    /// <remarks><i>Source</i>: Ongaro 2014, figure 3.1, AppendEntries, receiver.</remarks>
    public async ValueTask AppendAsync(
        Hello peer, AppendMessage append, FrameWriter answer, CancellationToken token)
    {
        if (append.Entries.Count > 0)
        {
            await RequireDiskAsync(token).ConfigureAwait(false);

            // The entries will have to be written, and this may be the thread of all sockets.
            await log.Records.OnWriter();
            versions.Holds(DataVersionOf(append));
        }

        append = WithoutCovered(append);
        bool isTaken;
        await HearLeaderAsync(peer, append.Term, token).ConfigureAwait(false);
        try
        {
            following.IsAppending = append.Entries.Count > 0 && append.Term == log.Term;
            isTaken = await log.FollowAsync(append).ConfigureAwait(false);

            // The disk may have taken most of an election timeout.
            await following.HearAsync(peer.NodeId, append.Term, token).ConfigureAwait(false);
        }
        finally
        {
            following.IsAppending = false;
            turn.Leave();
        }

        long term = log.Term;
        if (term <= append.Term)
        {
            leader.Seen(append.Term, peer.NodeId, append.CommitIndex);
            await keeper.SettleAsync(token).ConfigureAwait(false);
        }

        long index = isTaken ? append.LastIndex : LastPossibleMatch(append.PreviousIndex);
        new AppendReply(term, isTaken, index).Write(answer);
    }

    /// <summary>Takes a part of an append that is too long for one message. With the last one all
    /// of the entries are appended.</summary>
    public async ValueTask AppendPartAsync(
        Hello peer, ReadOnlyMemory<byte> request, FrameWriter answer, CancellationToken token)
    {
        var part = AppendPart.Read(request);
        var header = part.Header;
        var entries = NoEntries;
        int here = 0;
        if (log.TermAt(part.Range.LastIndex) == part.Range.LastTerm)
        {
            // It had them before, or the answer to the last part was lost.
            here = part.Range.Bytes;
            header = part.HeaderAfter;
        }
        else if (part.Term >= log.Term)
        {
            var taken = _parts.Take(peer.ClusterIncarnation, part);
            here = taken.Length;
            entries = here == part.Range.Bytes ? taken : NoEntries;
        }

        await AppendAsync(peer, AppendMessage.Read(header, entries), answer, token)
            .ConfigureAwait(false);
        answer.Int32(here);
        if (here == part.Range.Bytes)
        {
            _parts.Drop(part.Range);
        }
    }

    /// <summary>Takes a piece of a snapshot for a heartbeat: a transfer may take longer than an
    /// election timeout.</summary>
    /// <returns>Whether the sender leads.</returns>
    public async ValueTask<bool> HeartbeatAsync(
        Hello peer, long term, long snapshotIndex, CancellationToken token)
    {
        await HearLeaderAsync(peer, term, token).ConfigureAwait(false);
        turn.Leave();
        if (log.Term > term)
        {
            return false;
        }

        // What a snapshot covers is committed.
        leader.Seen(term, peer.NodeId, snapshotIndex);
        return true;
    }

    /// <summary>Takes the turn for a node that may speak as leader, and follows it unless its term
    /// is over. To be followed by <see cref="RequestTurn.Leave"/>.</summary>
    /// <remarks>The sign of life counts from before the request is handled: its answer is counted
    /// from when it was sent.</remarks>
    public async ValueTask HearLeaderAsync(Hello peer, long term, CancellationToken token)
    {
        admission.RefuseSecondLeader(peer.NodeId, term);
        await turn.EnterAsync(peer, MessageType.Append, token).ConfigureAwait(false);
        try
        {
            if (term >= log.Term)
            {
                lockout.LeaderHeard();
            }

            await following.HearAsync(peer.NodeId, term, token).ConfigureAwait(false);
        }
        catch
        {
            turn.Leave();
            throw;
        }
    }

    // A leader does not send what a member cannot read. One that does anyway must not get it into
    // the log, where it would be acknowledged and never applied: this throws.
    private static int DataVersionOf(AppendMessage append)
    {
        int newest = 0;
        foreach (var record in append.Entries)
        {
            newest = Math.Max(newest, NodeStorage.DataVersionOf(record));
        }

        return newest;
    }

    // A request that waits for a disk that hangs cannot give up, and keeps its entries and its
    // connection; its leader gives up after an election timeout, and comes again with another.
    private async ValueTask RequireDiskAsync(CancellationToken token)
    {
        if (!disk.IsStalled)
        {
            return;
        }

        // As long as the leader waits at most: an answer at once would only bring the next one.
        await Task.Delay(options.ElectionTimeoutMs, token).ConfigureAwait(false);
        if (disk.IsStalled)
        {
            throw new IOException("the disk has not finished a write for a while");
        }
    }

    // What a snapshot covers is committed, so whatever a leader has there is the same (Ongaro 2014
    // §3.6.3). Refused, the leader would look for the place where the logs part below it, where
    // there is nothing to compare.
    private AppendMessage WithoutCovered(AppendMessage append)
    {
        long covered = log.Records.FirstIndex - 1;
        if (append.PreviousIndex >= covered)
        {
            return append;
        }

        append.Entries.RemoveRange(
            0, (int)Math.Min(append.Entries.Count, covered - append.PreviousIndex));
        return append with { PreviousIndex = covered, PreviousTerm = log.TermAt(covered) };
    }

    // Ongaro 2014 §3.5: skip back over the whole conflicting term instead of one entry a round.
    private long LastPossibleMatch(long previousIndex)
    {
        long index = Math.Min(previousIndex, log.Records.LastIndex);
        if (index == previousIndex)
        {
            long term = log.TermAt(index);
            while (index > log.CommitIndex && log.TermAt(index) == term)
            {
                index--;
            }
        }

        return index;
    }
}

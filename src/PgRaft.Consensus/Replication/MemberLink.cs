// What a leader sends to one member. A message is written by the thread that has the reason for it,
// and answered on the thread that reads the connection (MemberLink.Answers.cs).
//
// Why it is hard: that thread serves all sockets. So whatever is read from a disk has a thread of
// its own, and a member that catches up is sent its next megabyte by the pool. And a term may end
// with a message under way, and another one begin here before that has left: each has an Outbox of
// its own.
// Threading: any thread, but one message of a term is under way at a time, and beside it short ones
// to a member that is far away, each with a frame of its own. Failure: a member that
// cannot be reached is the replicator's to try again. What cannot be read here is this node's
// failure and not the member's: another node has it, so this one ends.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Core;

namespace PgRaft.Consensus.Replication;

/// <summary>The way to one member.</summary>
/// <param name="peer">The connections to it.</param>
/// <param name="context">This node.</param>
/// <param name="loop">Told of what comes of the messages.</param>
internal sealed partial class MemberLink(
    Peer peer, ReplicationContext context, ConsensusLoop loop) : IMemberLink, IDisposable
{
    private const int MaxAppendBytes = 1024 * 1024;

    // Longer ones are catching up, and say more of bandwidth than of a heartbeat's way.
    private const int LongBytes = 64 * 1024;
    private readonly CancellationTokenSource _closed = new();
    private Outbox _newestOutbox = new(0);

    /// <inheritdoc/>
    public int NodeId => peer.Address.NodeId;

    /// <inheritdoc/>
    public long AnsweredAt => peer.Contact.LastAnswer;

    /// <inheritdoc/>
    public long FailedAt => peer.Contact.Presence.FailedAt;

    private Peer Peer => peer;

    private ReplicationContext Context => context;

    private ConsensusLoop Loop => loop;

    /// <summary>How far the member is; all 0 unless this node leads the term.</summary>
    public MemberProgress ProgressIn(long term) => loop.ProgressOf(NodeId, term);

    /// <inheritdoc/>
    public void Send(long term, Message message)
    {
        var outbox = OutboxOf(term);
        if (message.IsBesideOthers)
        {
            SendMore(outbox, message);
        }
        else if (message.Kind == MessageKind.Snapshot)
        {
            _ = SendSnapshotAsync(term);
        }
        else if (!peer.Consensus.IsOpen)
        {
            _ = ConnectAsync(term);
        }
        else if (message.Kind == MessageKind.Append
            && context.Log.Records.IsOnlyOnDisk(message.PreviousIndex + 1))
        {
            _ = SendFromDiskAsync(outbox, message);
        }
        else if (outbox.IsCatchingUp)
        {
            ThreadPool.UnsafeQueueUserWorkItem(
                static m => m.Link.SendAppend(m.Outbox, m.Message),
                (Link: this, Outbox: outbox, Message: message), preferLocal: false);
        }
        else
        {
            SendAppend(outbox, message);
        }
    }

    /// <inheritdoc/>
    public void Stalled()
    {
        peer.Contact.AttemptFailed();
        peer.Consensus.CloseIfSilentFor(TimeSpan.FromMilliseconds(context.ElectionTimeoutMs));
    }

    /// <inheritdoc/>
    public void Matched(bool isMore) => peer.Contact.Matched(isMore);

    /// <inheritdoc/>
    public void EndTerm()
    {
        EndSnapshot();
        NeedsNoEntries();
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _closed.Cancel();
        EndTerm();
    }

    private Outbox OutboxOf(long term)
    {
        var newest = Volatile.Read(ref _newestOutbox);
        if (newest.Term == term)
        {
            return newest;
        }

        var outbox = new Outbox(term);
        if (term > newest.Term)
        {
            Volatile.Write(ref _newestOutbox, outbox);
        }

        return outbox;
    }

    private async Task ConnectAsync(long term)
    {
        try
        {
            await peer.Consensus.OpenAsync(_closed.Token).ConfigureAwait(false);
            loop.Post(new LinkReady(term, this));
        }
        catch (Exception e) when (e is PeerUnavailableException or OperationCanceledException
            or ObjectDisposedException)
        {
            NotReached(term);
        }
    }

    private async Task SendFromDiskAsync(Outbox outbox, Message message)
    {
        await DedicatedThread.SwitchTo();
        SendAppend(outbox, message);
    }

    private void SendAppend(Outbox outbox, Message message)
    {
        try
        {
            if (ContinuesParts(outbox, message))
            {
                SendPart(outbox);
                return;
            }

            if (ReadBatch(outbox, message) is not { } isHeld)
            {
                loop.Post(new LinkReady(outbox.Term, this));
                return;
            }

            var append = AppendOf(outbox.Term, message, outbox.Batch);
            append.Write(outbox.Frame);
            outbox.IsCatchingUp = outbox.Frame.Frame.Length > LongBytes;
            if (BeginsParts(outbox, message))
            {
                SendPart(outbox);
                return;
            }

            if (outbox.Batch.Count == 0)
            {
                context.HeartbeatSent();
            }

            var call = new AppendCall(this, outbox, message, append.LastIndex, isHeld);
            peer.Consensus.Post(MessageType.Append, outbox.Frame, call);
        }
        catch (PgraftException e) when (e.Code == StatusCode.IoError)
        {
            context.Log.Failed?.Invoke(e);
        }
        catch (PgraftException)
        {
            // The log is closed.
        }
    }

    // Others are under way. What is long, or has to be read from the disk, waits for their answers.
    private void SendMore(Outbox outbox, Message message)
    {
        var batch = new List<LogRecord>();
        var frame = new FrameWriter();
        if (peer.Consensus.IsOpen && outbox.Parts is null && ReadWhole(outbox.Term, message, batch))
        {
            AppendOf(outbox.Term, message, batch).Write(frame);
            if (frame.Frame.Length <= Math.Min(LongBytes, _partSize.Bytes))
            {
                var call = new AppendCall(this, outbox, message, message.LastIndex, isHeld: false);
                peer.Consensus.Post(MessageType.Append, frame, call);
                return;
            }
        }

        loop.Post(new MessageDeferred(outbox.Term, this));
    }

    private bool ReadWhole(long term, Message message, List<LogRecord> batch)
    {
        long next = message.PreviousIndex + 1;
        int count = (int)Math.Min(message.LastIndex - message.PreviousIndex, LongBytes);
        var records = context.Log.Records;
        try
        {
            if (count > context.BatchSizeEntries() || records.IsOnlyOnDisk(next)
                || records.Read(next, count, LongBytes, batch) < count)
            {
                return false;
            }
        }
        catch (PgraftException)
        {
            // The deferred send meets the same error.
            return false;
        }

        LeaveOutLaterTerms(term, batch);
        LeaveOutOwnRemoval(batch);
        return batch.Count == count;
    }

    // Whether what the member lacks has to wait; null when it was compacted meanwhile.
    private bool? ReadBatch(Outbox outbox, Message message)
    {
        var batch = outbox.Batch;
        batch.Clear();
        long next = message.PreviousIndex + 1;
        long last = message.LastIndex > 0 ? message.LastIndex : context.Log.Records.LastIndex;
        long lacking = message.Kind == MessageKind.Append
            ? Math.Min(last - next + 1, context.BatchSizeEntries())
            : 0;
        try
        {
            if (lacking > 0
                && context.Log.Records.Read(next, (int)lacking, MaxAppendBytes, batch) == 0)
            {
                return null;
            }
        }
        catch (PgraftException e) when (StorageErrors.IsShortage(e))
        {
            // What comes before it goes, or a heartbeat.
            context.CannotRead(NodeId, e);
        }

        LeaveOutLaterTerms(outbox.Term, batch);
        LeaveOutOwnRemoval(batch);
        return lacking > 0 && batch.Count == 0;
    }

    // Entries of a later leader, which this node follows by now: not this one's to send.
    private static void LeaveOutLaterTerms(long term, List<LogRecord> batch)
    {
        while (batch.Count > 0 && batch[^1].Term > term)
        {
            batch.RemoveAt(batch.Count - 1);
        }
    }

    // A member that got the entry which removes it, when the others did not, would refuse them its
    // vote for their shorter logs and could not campaign itself (Ongaro 2014 §4.2.2).
    private void LeaveOutOwnRemoval(List<LogRecord> batch)
    {
        for (int i = 0; i < batch.Count; i++)
        {
            var record = batch[i];
            if (record.Kind == EntryKind.Configuration && record.Index > context.Log.CommitIndex
                && !Configuration.Decode(record.Payload.Span).Contains(NodeId))
            {
                batch.RemoveRange(i, batch.Count - i);
                return;
            }
        }
    }

    private AppendMessage AppendOf(long term, Message message, List<LogRecord> batch) => new(
        term, message.PreviousIndex, message.PreviousTerm,
        message.Kind == MessageKind.Append ? context.Log.CommitIndex : message.PreviousIndex,
        batch);

    // Whether the next part may leave.
    private bool ReportPart(long term, long sentAt, bool isLastNext) => loop.Post(new PartAnswered(
        term, this, new PartAnswer(NodeId, sentAt, isLastNext, peer.ElectionTimeoutMs)));

    private void NotReached(long term)
    {
        _partSize.Missed();
        peer.Contact.AttemptFailed();
        NeedsNoEntries();
        loop.Post(new LinkFailed(term, this));
    }

    // What is under way of the frame may not be written yet.
    private void Broke(Outbox outbox)
    {
        outbox.Frame = new FrameWriter();
        NotReached(outbox.Term);
    }

    /// <summary>What the messages of a term are made of, one after the other.</summary>
    private sealed class Outbox(long term)
    {
        public long Term => term;

        public List<LogRecord> Batch { get; } = [];

        public FrameWriter Frame { get; set; } = new();

        /// <summary>Whether the last message was a long one.</summary>
        public bool IsCatchingUp { get; set; }

        /// <summary>Entries of which a part has been sent; null = none.</summary>
        public OutgoingParts? Parts { get; set; }
    }
}

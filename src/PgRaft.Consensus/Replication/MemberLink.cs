// What a leader sends to one member, and its answers. A message is written by the thread that has
// the reason for it, and answered on the thread that reads the connection.
//
// Why it is hard: that thread serves all sockets. So whatever is read from a disk has a thread of
// its own, and a member that catches up is sent its next megabyte by the pool. And a term may end
// with a message under way, and another one begin here before that has left: each has an Outbox of
// its own.
// Threading: any thread, but one message of a term is under way at a time, and beside it short ones
// to a member that is far away, each with a frame of its own. Failure: a member that
// cannot be reached is the replicator's to try again. What cannot be read here is this node's
// failure and not the member's: another node has it, so this one ends.
using DotNext.Net.Cluster.Consensus.Raft;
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
            }
            else if (ReadBatch(outbox, message) is { } isHeld)
            {
                SendBatch(outbox, message, isHeld);
            }
            else
            {
                loop.Post(new LinkReady(outbox.Term, this));
            }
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
            Encode(frame, outbox.Term, message, context.Log.CommitIndex, batch);
            if (frame.Frame.Length <= Math.Min(LongBytes, _partSize.Bytes))
            {
                Post(outbox, message, frame, batch, isHeld: false);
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
            // Whoever sends what is under way now meets the same.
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

    // Another leader's, whom this node follows by now: not this one's to send.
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

    private void SendBatch(Outbox outbox, Message message, bool isHeld)
    {
        long commitIndex = message.Kind == MessageKind.Append
            ? context.Log.CommitIndex
            : message.PreviousIndex;
        var (batch, frame) = (outbox.Batch, outbox.Frame);
        Encode(frame, outbox.Term, message, commitIndex, batch);
        outbox.IsCatchingUp = frame.Frame.Length > LongBytes;
        if (BeginsParts(outbox, message))
        {
            SendPart(outbox);
            return;
        }

        if (batch.Count == 0)
        {
            context.HeartbeatSent();
        }

        Post(outbox, message, frame, batch, isHeld);
    }

    private static void Encode(
        FrameWriter frame, long term, Message message, long commitIndex, List<LogRecord> batch)
    {
        frame.Reset();
        frame.Int64(term).Int64(message.PreviousIndex).Int64(message.PreviousTerm)
            .Int64(commitIndex).Int32(batch.Count);
        foreach (var record in batch)
        {
            frame.Int64(record.Term).Byte((byte)record.Kind).Bytes(record.Payload.Span);
        }
    }

    private void Post(
        Outbox outbox, Message message, FrameWriter frame, List<LogRecord> batch, bool isHeld)
    {
        long lastIndex = batch.Count > 0 ? batch[^1].Index : message.PreviousIndex;
        var call = new AppendCall(this, outbox, message, lastIndex, isHeld)
        {
            SentAt = context.Clock.GetTimestamp(),
            IsAll = lastIndex >= context.Log.Records.LastIndex,
        };
        peer.Consensus.Post(MessageType.Append, frame, call);
    }

    private void Answered(AppendCall call, ReadOnlyMemory<byte> answer)
    {
        var body = new BodyReader(answer);
        long theirTerm = body.Int64();
        bool isRefused = (HeartbeatResult)body.Byte() == HeartbeatResult.Rejected;
        long index = body.Int64();
        peer.Contact.Answered();
        if (!call.Outbox.IsCatchingUp)
        {
            peer.Contact.RoundTrip.Measured(call.SentAt);
        }

        if (call.LastIndex > call.Message.PreviousIndex)
        {
            peer.Meters.Replication.Record(context.Clock.GetTimestamp() - call.SentAt);
        }

        bool isContact = call.Message.Kind == MessageKind.Contact;
        bool isMatch = !isContact && !isRefused && theirTerm <= call.Term;
        if (isMatch && call.IsAll)
        {
            NeedsNoEntries();
        }

        var outcome = isContact ? AppendOutcome.Held
            : isRefused ? AppendOutcome.Refused
            : call.IsHeld ? AppendOutcome.Held
            : AppendOutcome.Matched;
        loop.Post(new AppendAnswered(call.Term, this, new AppendAnswer(
            NodeId, call.SentAt, theirTerm, outcome, call.Message.PreviousIndex,
            isContact ? 0 : isRefused ? index : call.LastIndex, peer.Contact.RoundTrip.IsFar,
            peer.ElectionTimeoutMs)));
    }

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

    /// <summary>An append under way.</summary>
    private sealed class AppendCall(
        MemberLink link, Outbox outbox, Message message, long lastIndex, bool isHeld)
        : IAnswerReceiver
    {
        public Outbox Outbox => outbox;

        public long Term => outbox.Term;

        public Message Message => message;

        /// <summary>The last entry that it carries, or the one before.</summary>
        public long LastIndex => lastIndex;

        /// <summary>Whether what the member lacks could not be sent.</summary>
        public bool IsHeld => isHeld;

        /// <summary>Whether it reached to the end of the log when it left. Under load there is
        /// more by the time of the answer.</summary>
        public required bool IsAll { get; init; }

        public required long SentAt { get; init; }

        public void Answered(ReadOnlyMemory<byte> body) => link.Answered(this, body);

        public void Broke() => link.Broke(outbox);
    }
}

// A member that follows without a disk: it takes what continues its log, says where its log ends
// otherwise, and notes what it was sent.
// Threading: the requests of a connection come one after the other; what is noted may be read
// meanwhile. Failure: what a test's hook throws breaks the connection.
using System.Collections.Concurrent;
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Transport;

namespace PgRaft.Consensus.Tests.Guards;

internal sealed class FakeFollower : IAsyncDisposable
{
    private readonly AppendInbox _inbox = new(TimeProvider.System);
    private readonly ConcurrentQueue<Sent> _requests = new();
    private readonly ConcurrentQueue<LogRecord> _taken = new();
    private FakePeer? _fake;
    private Peer? _peer;
    private MemberLink? _link;
    private ConsensusLoop? _leader;
    private long _lastIndex;

    /// <summary>Awaited before a request is looked at.</summary>
    public Func<Frame, CancellationToken, Task>? Before { get; init; }

    /// <summary>Answers a request instead, if it returns true.</summary>
    public Func<Frame, FrameWriter, bool>? Instead { get; init; }

    /// <summary>Where its log ends.</summary>
    public long LastIndex
    {
        get => Volatile.Read(ref _lastIndex);
        init => _lastIndex = value;
    }

    /// <summary>What it was asked, the oldest first.</summary>
    public IReadOnlyCollection<Sent> Requests => _requests;

    /// <summary>Entries that it took, as often as it was sent them.</summary>
    public IReadOnlyCollection<LogRecord> Taken => _taken;

    /// <summary>What the leader knows of it.</summary>
    public PeerContact Contact => _peer!.Contact;

    /// <summary>Its node id.</summary>
    public int NodeId => _fake!.Address.NodeId;

    /// <summary>Starts it.</summary>
    /// <returns>What a leader sends it.</returns>
    public async Task<MemberLink> StartAsync(LogFixture leader, int nodeId = 2, int? port = null)
    {
        _fake = await FakePeer.StartAsync(AnswerAsync, nodeId, port);
        _peer = _fake.Dial();
        _leader = leader.Loop;
        return _link = leader.NewLink(_peer);
    }

    /// <summary>How far it is, as the leader of a term knows.</summary>
    public MemberProgress In(long term) => _leader!.ProgressOf(NodeId, term);

    public int Count(MessageType type) => _requests.Count(r => r.Type == type);

    public async ValueTask DisposeAsync()
    {
        _link?.Dispose();
        if (_peer is not null)
        {
            await _peer.DisposeAsync();
        }

        if (_fake is not null)
        {
            await _fake.DisposeAsync();
        }

        _inbox.Dispose();
    }

    private async ValueTask AnswerAsync(Frame request, FrameWriter answer, CancellationToken token)
    {
        var body = new BodyReader(request.Body);
        var sent = new Sent(request.Type, body.Int64(), body.Int64(), 0);
        if (request.Type == MessageType.Append)
        {
            sent = sent with { Entries = FakePeer.EntriesIn(request) };
        }

        _requests.Enqueue(sent);
        await (Before?.Invoke(request, token) ?? Task.CompletedTask);
        if (Instead?.Invoke(request, answer) != true)
        {
            Answer(request, sent, answer);
        }
    }

    private void Answer(Frame request, in Sent sent, FrameWriter answer)
    {
        switch (request.Type)
        {
            case MessageType.Append:
                AnswerAppend(
                    sent, request.Body[AppendPart.HeaderBytes..], isWhole: true, answer);
                break;
            case MessageType.AppendPart:
                var part = AppendPart.Read(request.Body);
                var here = _inbox.Take(FakePeer.Founding, part);
                AnswerAppend(sent, here, here.Length == part.Range.Bytes, answer);
                answer.Int32(here.Length);
                break;
            case MessageType.SnapshotEnd:
                Volatile.Write(ref _lastIndex, Math.Max(_lastIndex, sent.Index));
                answer.Int64(sent.Term).Byte((byte)SnapshotAnswer.Accepted);
                break;
            default:
                answer.Int64(sent.Term).Byte((byte)SnapshotAnswer.Accepted);
                break;
        }
    }

    private void AnswerAppend(
        in Sent sent, ReadOnlyMemory<byte> entries, bool isWhole, FrameWriter answer)
    {
        if (sent.Index > _lastIndex)
        {
            answer.Int64(sent.Term).Byte((byte)HeartbeatResult.Rejected).Int64(_lastIndex);
            return;
        }

        long last = isWhole ? Take(sent.Index, new BodyReader(entries)) : sent.Index;
        answer.Int64(sent.Term).Byte((byte)HeartbeatResult.Replicated).Int64(last);
    }

    private long Take(long index, BodyReader entries)
    {
        for (int left = entries.Int32(); left > 0; left--)
        {
            long term = entries.Int64();
            var kind = (EntryKind)entries.Byte();
            _taken.Enqueue(new LogRecord(++index, term, kind, entries.Bytes()));
        }

        Volatile.Write(ref _lastIndex, Math.Max(_lastIndex, index));
        return index;
    }

    /// <summary>A request.</summary>
    /// <param name="Type">What it is.</param>
    /// <param name="Term">The leader's.</param>
    /// <param name="Index">Of an append: the entry before those that it carries. Of a snapshot: its
    /// last one.</param>
    /// <param name="Entries">How many an append carries.</param>
    internal readonly record struct Sent(MessageType Type, long Term, long Index, int Entries);
}

// When a peer last answered, and how fast. How much of the log it has is in its Progress.
// Threading: one writer per field, any reader. Failure: none.
namespace PgRaft.Consensus.Leadership;

/// <summary>What this node knows of a peer from its answers.</summary>
/// <param name="clock">The node's clock.</param>
/// <param name="window">How long an answer, or its absence, says whether it is alive.</param>
internal sealed class PeerContact(TimeProvider clock, TimeSpan window)
{
    private long _lastAnswer;
    private int _sendingSnapshot;
    private long _snapshotSentBytes;
    private long _snapshotBytes;
    private TaskCompletionSource? _nextMatch;

    /// <summary>Called when the peer has more than before; must not block. For a joining
    /// node.</summary>
    public Action? Advanced { get; set; }

    /// <summary>How long it takes to answer this node's appends.</summary>
    public RoundTrip RoundTrip { get; } = new(clock);

    /// <summary>Whether it is alive, by its answers and by what it sent as the leader.</summary>
    public Presence Presence { get; } = new(window, clock);

    /// <summary>Timestamp of the last answer of any kind; 0 = never.</summary>
    public long LastAnswer => Volatile.Read(ref _lastAnswer);

    /// <summary>How long ago that was; null = never.</summary>
    public long? LastAnswerMsAgo => LastAnswer is not 0 and var at
        ? (long)clock.GetElapsedTime(at).TotalMilliseconds
        : null;

    /// <summary>Whether a snapshot is being sent.</summary>
    public bool SendingSnapshot
    {
        get => Volatile.Read(ref _sendingSnapshot) != 0;
        set => Volatile.Write(ref _sendingSnapshot, value ? 1 : 0);
    }

    /// <summary>Bytes of the snapshot that were acknowledged, and its length.</summary>
    public (long SentBytes, long TotalBytes) SnapshotProgress =>
        (Volatile.Read(ref _snapshotSentBytes), Volatile.Read(ref _snapshotBytes));

    /// <summary>Whether the newest attempt failed after the newest answer.</summary>
    public bool Failing => Presence.FailedAt > LastAnswer;

    /// <summary>The peer answered something.</summary>
    public void Answered()
    {
        Volatile.Write(ref _lastAnswer, clock.GetTimestamp());
        Presence.Heard();
    }

    /// <summary>The peer did not answer.</summary>
    public void AttemptFailed() => Presence.Failed();

    /// <summary>The peer's log matches, and the consensus loop knows how far.</summary>
    /// <param name="isMore">Whether it has taken entries.</param>
    public void Matched(bool isMore)
    {
        // A full fence: a thread that begins to wait after this sees the new index.
        Interlocked.Exchange(ref _nextMatch, null)?.TrySetResult();
        if (isMore)
        {
            Advanced?.Invoke();
        }
    }

    /// <summary>
    /// Ends when <see cref="Matched"/> is next called; to be taken before looking.
    /// </summary>
    public Task NextMatch()
    {
        var fresh = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        return (Interlocked.CompareExchange(ref _nextMatch, fresh, null) ?? fresh).Task;
    }

    /// <summary>The peer has taken so much of a snapshot.</summary>
    public void SnapshotTaken(long sentBytes, long totalBytes)
    {
        Volatile.Write(ref _snapshotBytes, totalBytes);
        Volatile.Write(ref _snapshotSentBytes, sentBytes);
        Advanced?.Invoke();
    }

    /// <summary>Whether the peer answered within a time.</summary>
    public bool HeardWithin(TimeSpan time) =>
        LastAnswer != 0 && clock.GetElapsedTime(LastAnswer) < time;
}

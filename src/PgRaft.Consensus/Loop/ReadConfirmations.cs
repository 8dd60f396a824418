// Reads that wait until a majority has answered something that was sent after they were asked for:
// only then is it certain that this node still led at that moment.
// Source: Ongaro 2014 §6.4.
// Threading: under the loop's lock; the reads continue on other threads. Failure: a wait that is
// cancelled leaves nothing behind.
namespace PgRaft.Consensus.Loop;

/// <summary>The waiting reads of a leader, the oldest first.</summary>
internal sealed class ReadConfirmations
{
    private readonly List<(long AskedAt, TaskCompletionSource Source)> _waiting = [];

    /// <summary>Begins to wait.</summary>
    /// <param name="askedAt">After which an answer counts.</param>
    public Task Add(long askedAt)
    {
        var source = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _waiting.Add((askedAt, source));
        return source.Task;
    }

    /// <summary>A majority has answered something sent at a time or later.</summary>
    public void ConfirmedSince(long sentAt)
    {
        int confirmed = 0;
        while (confirmed < _waiting.Count && _waiting[confirmed].AskedAt <= sentAt)
        {
            _waiting[confirmed++].Source.TrySetResult();
        }

        _waiting.RemoveRange(0, confirmed);
    }

    /// <summary>Gives up a wait.</summary>
    public void Remove(Task read) => _waiting.RemoveAll(other => other.Source.Task == read);
}

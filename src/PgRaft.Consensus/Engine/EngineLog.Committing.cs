// How the commit index grows: on a leader by what a majority has, on a follower by what its leader
// says (EngineLog.Following.cs), and on both no further than their own disk.
//
// Why it is hard: the term may end between the count and here. So it is looked at under _gate,
// under which a new one is saved as well. That may take as long as the disk likes, and the thread
// that commits may be the one that serves all sockets.
// Threading: any thread, which waits for some milliseconds at most. Failure: none of its own.
using PgRaft.Consensus.Membership;

namespace PgRaft.Consensus.Engine;

internal sealed partial class EngineLog
{
    /// <summary>Commits up to an index that this node and a majority have on disk.</summary>
    /// <param name="term">In which this node leads. Nothing happens unless it is the present one,
    /// and the entry's.</param>
    /// <param name="voters">Nothing happens unless they are those of the newest configuration.
    /// </param>
    /// <param name="index">The last entry that is committed.</param>
    /// <remarks><i>Source</i>: Ongaro 2014, figure 3.1, rules for leaders; §3.6.2, §4.1.
    /// </remarks>
    public void Commit(long term, Configuration voters, long index)
    {
        if (index <= CommitIndex)
        {
            return;
        }

        if (!_gate.TryEnter(MaxWait))
        {
            _ = CommitLaterAsync(term, voters, index);
            return;
        }

        long committed = 0;
        try
        {
            if (_terms.Term == term && _log.TermAt(index) == term
                && ReferenceEquals(voters, _configurations.Latest.Configuration))
            {
                _wantedCommitIndex = Math.Max(
                    _wantedCommitIndex, Math.Min(index, _log.DurableIndex));
                committed = MoveCommit();
            }
        }
        finally
        {
            _gate.Exit();
        }

        AnnounceCommit(committed);
    }

    private async Task CommitLaterAsync(long term, Configuration voters, long index)
    {
        await DedicatedThread.SwitchTo();
        lock (_gate)
        {
            // It is free now, or for as long as it takes to come here again.
        }

        Commit(term, voters, index);
    }

    // Called with _gate held; the only place that moves the commit index.
    private void SetCommit(long commitIndex)
    {
        try
        {
            Invariants.CommitMonotonic(_commitIndex, commitIndex);
            Invariants.DurabilityBeforeAcknowledgement(commitIndex, _log.DurableIndex);
        }
        catch (InvariantViolatedException e)
        {
            Failed?.Invoke(e);
            throw;
        }

        Volatile.Write(ref _commitIndex, commitIndex);
    }

    private void OnDurable(long durableIndex)
    {
        if (!Volatile.Read(ref _isAnswering))
        {
            Written?.Invoke();
            AdvanceCommit();
            Changed?.Invoke();
        }
    }

    private void AdvanceCommit()
    {
        long committed;
        lock (_gate)
        {
            committed = MoveCommit();
        }

        AnnounceCommit(committed);
    }

    // With _gate held. To be announced without it; 0 = it did not move.
    private long MoveCommit()
    {
        long commitIndex = Math.Min(_wantedCommitIndex, _log.DurableIndex);
        if (commitIndex <= _commitIndex)
        {
            return 0;
        }

        SetCommit(commitIndex);
        return commitIndex;
    }

    private void AnnounceCommit(long commitIndex)
    {
        if (commitIndex > 0)
        {
            _applier.CommitAdvanced(commitIndex);
            _commitWaiters.Reached(commitIndex);
        }
    }
}

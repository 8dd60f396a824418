// How the commit index grows: on a leader by what a majority has, on a follower by what its leader
// says.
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

    /// <summary>Commits what the leader of a term says is committed, as far as an index up to which
    /// this node has its log.</summary>
    public void CommitFollowing(long term, long index)
    {
        long committed = 0;
        lock (_gate)
        {
            if (_terms.Term == term && _ledTerm != term)
            {
                _wantedCommitIndex = Math.Max(
                    _wantedCommitIndex, Math.Min(index, _log.LastIndex));
                committed = MoveCommit();
            }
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
}

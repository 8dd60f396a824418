// What a follower takes from its leader without asking the engine (hazard 50).
//
// Why it is hard: the engine may begin an election meanwhile, and its lock is not held. So the term
// is looked at under _gate, under which a new one is saved as well: an entry is taken before this
// node has gone on to a later term, or not at all.
// Threading: as the log; a caller keeps requests of members apart. Failure: as the engine's append.
using PgRaft.Consensus.Storage;

namespace PgRaft.Consensus.Engine;

internal sealed partial class EngineLog
{
    // The leader, and its client, wait for the answer, and nobody for what else becomes of it.
    private bool _isAnswering;

    /// <summary>
    /// Takes entries by the rules of a receiver, and commits what the leader says is committed, as
    /// far as these entries reach. When it returns true they are on disk.
    /// </summary>
    /// <param name="term">The leader's; it must be known that nobody else leads it.</param>
    /// <param name="records">At least one, from <paramref name="previousIndex"/> + 1 on.</param>
    /// <param name="previousIndex">The entry before them.</param>
    /// <param name="previousTerm">Its term in the leader's log.</param>
    /// <param name="commitIndex">The leader's.</param>
    /// <returns>False when nothing was taken: the term is another, or the log parts from the
    /// leader's before these entries.</returns>
    /// <remarks><i>Source</i>: Ongaro 2014, figure 3.1, AppendEntries, receiver.</remarks>
    public async ValueTask<bool> FollowAsync(
        long term, List<LogRecord> records, long previousIndex, long previousTerm, long commitIndex)
    {
        bool isNewConfiguration;
        long last;
        lock (_gate)
        {
            if (_terms.Term != term || TermAt(previousIndex) != previousTerm)
            {
                return false;
            }

            isNewConfiguration = AppendReceived(records);
            last = records[^1].Index;
            _wantedCommitIndex = Math.Max(_wantedCommitIndex, Math.Min(commitIndex, last));
            Volatile.Write(ref _isAnswering, true);
        }

        await SyncReceivedAsync(last, isNewConfiguration).ConfigureAwait(false);
        return true;
    }

    /// <summary>The answer to <see cref="FollowAsync"/> has left, or there is none. Whoever calls
    /// this tells those who watch, as <see cref="Changed"/> does otherwise.</summary>
    public void Answered()
    {
        if (!Volatile.Read(ref _isAnswering))
        {
            return;
        }

        Volatile.Write(ref _isAnswering, false);

        // A new term is being written when it takes longer, and this may be the thread of all
        // sockets.
        if (!_gate.TryEnter(MaxWait))
        {
            _ = Task.Run(AdvanceCommit);
            return;
        }

        long committed;
        try
        {
            committed = MoveCommit();
        }
        finally
        {
            _gate.Exit();
        }

        AnnounceCommit(committed);
    }
}

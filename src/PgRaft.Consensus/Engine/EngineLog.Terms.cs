// Term and vote, as the engine keeps them: on disk before any request is answered.
//
// Threading: any thread; _gate orders the changes, and is held over the sync, for which the
// engine's thread is left: it is one of the pool, or the one that serves all sockets.
// Failure: as EngineLog.
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;

namespace PgRaft.Consensus.Engine;

internal sealed partial class EngineLog
{
    bool IPersistentState.IsVotedFor(in ClusterMemberId id) =>
        _terms.VotedFor == 0 || _terms.VotedFor == MemberId.ToNodeId(id);

    /// <summary>Whether the vote of a term, which is the present one, is a node's, durably.
    /// </summary>
    public bool HasVoted(long term, int nodeId) => _terms.Current == (term, nodeId);

    async ValueTask<long> IPersistentState.IncrementTermAsync(
        ClusterMemberId member, CancellationToken token)
    {
        await DedicatedThread.SwitchTo();
        long term;
        lock (_gate)
        {
            term = _terms.Term + 1;
            SaveTerm(term, MemberId.ToNodeId(member));
            Elections++;
        }

        Changed?.Invoke();
        return term;
    }

    ValueTask IPersistentState.UpdateTermAsync(
        long term, bool resetLastVote, CancellationToken token) => ObserveTermAsync(term);

    async ValueTask IPersistentState.UpdateVotedForAsync(
        ClusterMemberId member, CancellationToken token)
    {
        await DedicatedThread.SwitchTo();
        lock (_gate)
        {
            int nodeId = MemberId.ToNodeId(member);
            if (_terms.VotedFor != nodeId)
            {
                SaveTerm(_terms.Term, nodeId);
            }
        }
    }

    /// <summary>As <see cref="ObserveTerm"/>, from a thread that must not block.</summary>
    public async ValueTask ObserveTermAsync(long term)
    {
        if (term > _terms.Term)
        {
            await DedicatedThread.SwitchTo();
            ObserveTerm(term);
        }
    }

    /// <summary>
    /// Moves to a later term, durably, without a vote; does nothing for an earlier one.
    /// </summary>
    public void ObserveTerm(long term)
    {
        lock (_gate)
        {
            if (term <= _terms.Term)
            {
                return;
            }

            SaveTerm(term, 0);
        }

        Changed?.Invoke();
    }

    /// <summary>Makes durable for how long this voter refuses votes after it has heard a
    /// leader.</summary>
    public async ValueTask WriteVoteLockoutAsync(int lockoutMs)
    {
        if (lockoutMs != _terms.VoteLockoutMs)
        {
            await DedicatedThread.SwitchTo();
            _terms.WriteVoteLockout(lockoutMs);
        }
    }

    // Hazard 33: the engine gives up its role permanently when a term cannot be saved, and says so
    // in a line of its log only. So the node ends instead, and starts again. Called with _gate
    // held.
    private void SaveTerm(long term, int votedFor)
    {
        try
        {
            _terms.Save(term, votedFor);
        }
        catch (Exception e)
        {
            Failed?.Invoke(e);
            throw;
        }

        Retention.EndAll();
    }
}

// Giving up leadership to any member that can take it, because an operator wants this node to
// follow.
// Threading: any thread. Failure: as IRaftNode says.
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;
using PgRaft.Core;

namespace PgRaft.Consensus.Leadership;

/// <summary>Makes this leader a follower.</summary>
internal sealed class LeadershipYield(
    int selfId, ConsensusLoop loop, ChangeTurn turn, MajorityCheck majority,
    LeadershipTransfer transfer, LeadershipEnd end, Resignation resignation, LeaderClient leader)
{
    /// <summary>As <see cref="IRaftNode.YieldLeadershipAsync"/>.</summary>
    public async Task<int> YieldAsync(CancellationToken token)
    {
        var leaderTerm = loop.View.LeaderTerm ?? throw leader.NotLeader();
        turn.RequireNoChange();
        await majority.RequireWithoutAsync(selfId, leaderTerm, token).ConfigureAwait(false);

        // To a specific member, if one can take it: that is faster than an election, and must not
        // become slower.
        int taker = await transfer.ToAnyAsync(leaderTerm, token).ConfigureAwait(false);
        if (taker != 0 && taker != selfId)
        {
            return taker;
        }

        end.Depose(leaderTerm, "this node gave up leadership when asked to");

        // Not the caller's to cancel: the engine would go on leading a term that accepts no more
        // proposals.
        await resignation.ResignAsync().ConfigureAwait(false);
        return await OtherLeaderAsync(token).ConfigureAwait(false);
    }

    private async Task<int> OtherLeaderAsync(CancellationToken token)
    {
        try
        {
            while (true)
            {
                var changed = loop.NextChange();
                int next = loop.LeaderId;
                if (next != 0 && next != selfId)
                {
                    return next;
                }

                await changed.WaitAsync(token).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException)
        {
            throw new PgraftException(
                StatusCode.TimedOut,
                "leadership was given up, but no other member took over in time");
        }
    }
}

// Whether a standby's replay keeps up with the WAL that it receives. A promotion replays the rest
// first, so a standby that is behind would prolong a failover.
//
// It is measured in time, because a number of bytes says nothing of the machine: the member notes
// where the WAL ends, and how long replay takes to get there.
// Threading: as MemberState. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class ReplayPace
{
    // There are two limits, because with one a standby near it would change the quorum again and
    // again.
    private const int SlowMs = 2000;
    private const int QuickMs = 1000;

    private (ulong Lsn, long AtMs) _goal;
    private bool _isSlow;

    public bool IsSlow(ServerState server, long nowMs)
    {
        if (!server.HasWalToReplay)
        {
            (_goal, _isSlow) = (default, false);
        }
        else if (server.ReplayedLsn >= _goal.Lsn)
        {
            _isSlow &= nowMs - _goal.AtMs > QuickMs;
            _goal = (server.EndLsn, nowMs);
        }
        else
        {
            _isSlow |= nowMs - _goal.AtMs > SlowMs;
        }

        return _isSlow;
    }
}

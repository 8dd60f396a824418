// When a server may read the WAL archive: only for WAL that no member can give it.
//
// PostgreSQL asks the archive before every other source, and meanwhile neither streams nor takes a
// role. The archive lies outside the cluster, and may hang for as long as it likes. So it is closed
// by default, and a role that closes it also ends a command that runs (restore.sh).
// Threading: as MemberState. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class ArchiveUse
{
    // A standby finds a new primary, or a broken connection is made again, in less time.
    private const int ConnectMs = 2000;

    // A promotion gives up an archive that has supplied nothing for so long.
    private const int PromotionLimitMs = 10_000;

    private (long Epoch, long AtMs) _streamed;
    private (DatabaseAnswer? Answer, long AtMs) _answered;
    private (long Epoch, ulong Lsn, long AtMs) _replayed;
    private long _lackingEpoch;

    /// <summary>Whether the primary has removed the WAL that the standby needs next.</summary>
    public static bool IsBehindPrimarysWal(in Turn turn) =>
        turn.Server.EndLsn > 0 && turn.Server.EndLsn < turn.Answer.PrimaryOldestLsn;

    /// <summary>For a standby that has the primary as its upstream.</summary>
    public bool IsNeededToFollow(in Turn turn, UpstreamCheck[]? checks)
    {
        var (state, nowMs) = (turn.State, turn.NowMs);
        if (turn.Server is { IsReceiving: true, IsConnecting: false }
            || _streamed.Epoch != state.Epoch)
        {
            _streamed = (state.Epoch, nowMs);
        }

        if (!ReferenceEquals(_answered.Answer, turn.Answer))
        {
            _answered = (turn.Answer, nowMs);
        }

        return IsBehindPrimarysWal(turn) || (nowMs - _streamed.AtMs > ConnectMs
            && (turn.Answer.PrimaryHost is null || nowMs - _answered.AtMs > state.WithoutLeaderMs
                || IsOutOfReach(state.Primary, checks)));
    }

    /// <summary>For the appointed server. It has every acknowledged commit, unless data was lost.
    /// The only member is promoted after a recovery, and may not know all timelines. Under a
    /// number that is taken, the archive has another server's WAL.</summary>
    public bool IsNeededToPromote(in Turn turn, int memberCount)
    {
        bool isGivenUp = turn.NowMs - _replayed.AtMs > PromotionLimitMs;
        if (_replayed.Epoch != turn.State.Epoch
            || (_replayed.Lsn != turn.Server.ReplayedLsn && !isGivenUp))
        {
            (_replayed, isGivenUp) =
                ((turn.State.Epoch, turn.Server.ReplayedLsn, turn.NowMs), false);
        }

        // The next leader may not know what this one has said.
        _lackingEpoch = turn.Answer.MayLackCommits ? turn.State.Epoch : _lackingEpoch;
        return !isGivenUp && !turn.IsOnTakenNumber
            && (_lackingEpoch == turn.State.Epoch || AcceptedLoss.HasAppointed(turn.State)
                || memberCount == 1);
    }

    private static bool IsOutOfReach(int nodeId, UpstreamCheck[]? checks) =>
        checks?.Any(c => c.NodeId == nodeId && c.Reach is Reach.None or Reach.Refused) ?? false;
}

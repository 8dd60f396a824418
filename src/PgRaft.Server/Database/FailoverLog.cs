// The leader's line in the log for each change of the failover state.
// Threading: any. Failure: none.
using Microsoft.Extensions.Logging;

using PgRaft.Core.Failover;
using PgRaft.Server.Logging;

namespace PgRaft.Server.Database;

internal static class FailoverLog
{
    public static void Write(
        ILogger logger, FailoverState? before, FailoverState state, string reason)
    {
        if (state.Phase == before?.Phase && state.Epoch == before.Epoch)
        {
            WriteWithinPhase(logger, before, state, reason);
        }
        else if (state.Phase == EpochPhase.Vacant)
        {
            logger.EpochEnded(state.Epoch, state.Primary, reason);
        }
        else if (state.Phase == EpochPhase.Promoting)
        {
            logger.PrimaryAppointed(state.Primary, state.Epoch);
        }
        else
        {
            logger.PrimaryRuns(state.Primary, state.Epoch, state.History.Newest.Number);
        }
    }

    private static void WriteWithinPhase(
        ILogger logger, FailoverState before, FailoverState state, string reason)
    {
        var quorum = state.Quorums[^1];
        if (state.Successor != 0 && before.Successor == 0)
        {
            logger.PrimaryHandsOver(state.Primary, state.Successor, reason);
        }
        else if (!quorum.Equals(before.Quorums[^1]))
        {
            string standbys =
                quorum.Standbys.Count == 0 ? "none" : string.Join(", ", quorum.Standbys);
            logger.QuorumChanged(quorum.Primary, quorum.Needed, standbys);
        }
        else if (quorum.Needed > 0 && state.Quorums.Count < before.Quorums.Count)
        {
            logger.StandbysHaveEarlierCommits(quorum.Primary);
        }
    }
}

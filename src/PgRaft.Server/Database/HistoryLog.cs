// Writes each event of the database's history to this server's log, once it is complete.
//
// Why it is hard: a worker that starts applies old states again. It logs only what has happened
// since its start, and the changes of the primary that its server has missed.
// Threading: the member's loop. Failure: none.
using Microsoft.Extensions.Logging;

using PgRaft.Core.Failover;
using PgRaft.Server.Logging;

namespace PgRaft.Server.Database;

/// <param name="logger">The server's.</param>
/// <param name="startMs">When the worker started, Unix time.</param>
/// <param name="startEpoch">The last that its server had acted on by then.</param>
internal sealed class HistoryLog(ILogger logger, long startMs, long startEpoch)
{
    private FailoverState? _last;
    private long _loggedNumber;
    private long _openNumber;

    public void Write(FailoverState? state)
    {
        if (state is null || ReferenceEquals(state, _last))
        {
            return;
        }

        foreach (var change in state.AllEvents)
        {
            bool isNew = change.Number > _loggedNumber || change.Number == _openNumber;
            bool isMissed = change.From != 0 && change.Epoch > startEpoch;
            if (isNew && change.Number != state.OpenEvent && (isMissed || change.AtMs >= startMs))
            {
                Write(change);
            }
        }

        (_last, _openNumber) = (state, state.OpenEvent);
        _loggedNumber = state.LastEventNumber;
    }

    private void Write(FailoverEvent change)
    {
        if (change.Kind is EventKind.Failover or EventKind.Protection)
        {
            logger.DatabaseChangedByFault(change);
        }
        else
        {
            logger.DatabaseChanged(change);
        }
    }
}

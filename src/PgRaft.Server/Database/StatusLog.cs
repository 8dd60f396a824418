// Writes the database's headline to this server's log when it has changed, so that each wait has
// its reason there too. What lasts only a moment is the usual course of a change, and is left out.
// Threading: the member's loop. Failure: none.
using Microsoft.Extensions.Logging;

using PgRaft.Core.Failover;
using PgRaft.Server.Logging;

namespace PgRaft.Server.Database;

internal sealed class StatusLog(ILogger logger)
{
    private const int LastingMs = 2000;

    private Line _seen;
    private Line _logged;
    private long _sinceMs;

    /// <param name="status">As the leader has just told it; null before management begins.</param>
    /// <param name="own">What this member has reported.</param>
    /// <param name="nowMs">Its clock.</param>
    public void Write(DatabaseStatus? status, DatabaseReport own, long nowMs)
    {
        // While writes work, the headline names the trouble of each server itself.
        var line = status is null ? _logged
            : status.State == DatabaseState.Healthy ? default
            : new Line(
                status.State, status.Reason,
                status.TakesWrites == true ? null : own.Note ?? own.Waiting ?? own.Unfit);
        if (line != _seen)
        {
            (_seen, _sinceMs) = (line, nowMs);
        }

        if (line == _logged || nowMs - _sinceMs < LastingMs)
        {
            return;
        }

        _logged = line;
        if (line.Reason is null)
        {
            logger.DatabaseHealthy();
        }
        else
        {
            logger.DatabaseInTrouble(
                DatabaseStatus.NameOf(line.State),
                line.Own is null ? line.Reason : $"{line.Reason}; this server: {line.Own}");
        }
    }

    // Without a reason, all is well.
    private readonly record struct Line(DatabaseState State, string? Reason, string? Own);
}

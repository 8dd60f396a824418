// What keeps a loop that tries again several times a second from its work: logged once, and only if
// it lasts, for an election or a restart ends by itself.
// Threading: one loop. Failure: none.
using System.Diagnostics;

using Microsoft.Extensions.Logging;

using PgRaft.Server.Logging;

namespace PgRaft.Server.Database;

internal sealed class RepeatedError(ILogger logger)
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);
    private long _since;
    private string? _logged;

    public void Log(string text)
    {
        _since = _since == 0 ? Stopwatch.GetTimestamp() : _since;
        if (text != _logged && Stopwatch.GetElapsedTime(_since) > Patience)
        {
            _logged = text;
            logger.DatabaseTurnFailed(text);
        }
    }

    /// <summary>The loop does its work again.</summary>
    public void End() => (_since, _logged) = (0, null);
}

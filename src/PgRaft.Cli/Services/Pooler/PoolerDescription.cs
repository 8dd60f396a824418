// Tells the cluster how this pooler's PgBouncer really works, so that "pgraft uri" prints strings
// that fit it.
// Threading: the main thread calls it. The commit has a thread of its own, because it may wait for
// standbys. Failure: it is logged, and tried again.
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Services;

/// <param name="Mode">PgBouncer's pool_mode.</param>
/// <param name="KeepsPrepared">Each client's prepared statements stay its own.</param>
internal sealed record Pooling(string Mode, bool KeepsPrepared);

internal sealed class PoolerDescription(PoolerSettings settings)
{
    private static readonly TimeSpan RetryAfter = TimeSpan.FromSeconds(5);

    private Task<bool> _sending = Task.FromResult(false);
    private (Pooling?, string?) _sent;

    /// <summary>The digest of the logins changes with each join and each primary. Both can take the
    /// description back, so it is sent again then.</summary>
    public void Keep(Pooling pooling, Route route)
    {
        if (_sending.IsCompleted && (!_sending.Result || _sent != (pooling, route.Logins.Digest)))
        {
            _sent = (pooling, route.Logins.Digest);
            Begin(pooling, route.Primary.Server);
        }
    }

    private void Begin(Pooling pooling, Endpoint primary) => _sending =
        Task.Factory.StartNew(() => TrySend(pooling, primary), TaskCreationOptions.LongRunning);

    private bool TrySend(Pooling pooling, Endpoint primary)
    {
        try
        {
            using var session = settings.Open(primary, Session.Patient);
            if (session.MayCall("pgraft.describe_pooler"))
            {
                session.AllowWrites();
                session.Value(
                    "pgraft.describe_pooler($1, $2::boolean)", pooling.Mode, pooling.KeepsPrepared);
            }

            return true;
        }
        catch (Exception e)
        {
            PoolerLog.Warn($"the cluster has not recorded the pool mode: {e.Message}");
            Wait.Pause(RetryAfter);
            return false;
        }
    }
}

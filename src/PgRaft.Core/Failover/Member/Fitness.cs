// What would keep a member's own server from taking over, found out before a failover needs it.
// Threading: as MemberState. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class Fitness
{
    // Replay counts as stuck after this time. A busy machine or a lock holds it up for less.
    private const int StuckMs = 2000;

    private (ulong Lsn, long SinceMs) _replayed;
    private long? _ignoredSinceMs;

    /// <summary>Why the server could not take over, in words; null = it could.</summary>
    /// <param name="server">The member's own server.</param>
    /// <param name="role">The last role that was ordered.</param>
    /// <param name="nowMs">The member's clock.</param>
    public string? Judge(ServerState server, RoleSettings? role, long nowMs)
    {
        bool isStandby = server.Role == ServerRole.Standby;
        if (!server.HasWalToReplay || server.IsDelayed || server.ReplayedLsn != _replayed.Lsn)
        {
            _replayed = (server.ReplayedLsn, nowMs);
        }

        // A role without an upstream does not show that the startup process works, because the shim
        // puts it into force itself.
        if (!isStandby || role is null
            || (role.Upstream == 0
                ? nowMs - _ignoredSinceMs <= StuckMs
                : (role.Epoch, role.Upstream) == (server.RoleEpoch, server.RoleUpstream)))
        {
            _ignoredSinceMs = null;
        }
        else if (role.Upstream != 0)
        {
            _ignoredSinceMs ??= nowMs;
        }

        return server.HasLowLimits
                ? "it cannot replay the primary's WAL: max_connections or a similar limit is lower "
                    + "than the primary's, and takes a restart to raise"
            : server.HasSettingsError
                ? "PostgreSQL ignores its reloads, because a configuration file has an error; see "
                    + "pg_file_settings there"
            : nowMs - _replayed.SinceMs > StuckMs ? "its replay makes no progress"
            : nowMs - _ignoredSinceMs > StuckMs
                ? "its startup process has not taken over the settings of its role"
            : null;
    }
}

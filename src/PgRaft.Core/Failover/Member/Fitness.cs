// What would keep a member's own server from taking over, found out before a failover needs it.
// Threading: as MemberState. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class Fitness
{
    // A busy machine or a lock holds up replay for less.
    private const int StuckMs = 2000;

    private (ulong Lsn, long SinceMs) _replayed;
    private long? _ignoredSinceMs;

    /// <summary>The reason, for people; null = there is none.</summary>
    /// <param name="server">Its own.</param>
    /// <param name="role">The last that was ordered.</param>
    /// <param name="nowMs">Its clock.</param>
    public string? Judge(ServerState server, RoleSettings? role, long nowMs)
    {
        bool isStandby = server.Role == ServerRole.Standby;
        if (!isStandby || server.IsDelayed || server.EndLsn <= server.ReplayedLsn
            || server.ReplayedLsn != _replayed.Lsn)
        {
            _replayed = (server.ReplayedLsn, nowMs);
        }

        // The shim enforces a role without an upstream, so that says nothing.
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

// This member's database as its monitoring shows it.
// Threading: immutable. Failure: none.
using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

/// <param name="Role">What the server is.</param>
/// <param name="IsPrimary">Whether it is the appointed primary, and may commit now.</param>
/// <param name="Epoch">Of the cluster, as this member knows it.</param>
/// <param name="Timeline">That its WAL ends on.</param>
/// <param name="LagBytes">WAL of the primary that a standby has not replayed; null = not known, or
/// it is none.</param>
/// <param name="LagSeconds">Age of the last commit that it has replayed, if there are newer ones.
/// </param>
/// <param name="IsSynchronous">Whether commits may wait for it.</param>
/// <param name="Members">All members as the leader has heard them; empty = not known.</param>
internal sealed record DatabaseView(
    ServerRole Role, bool IsPrimary, long Epoch, int Timeline, long? LagBytes, double? LagSeconds,
    bool IsSynchronous, IReadOnlyList<DatabaseRow> Members)
{
    public static DatabaseView Of(
        int selfId, FailoverState state, ServerState server, DatabaseAnswer answer, long nowMs)
    {
        bool isOurs = server.SystemId == state.SystemId && !server.IsRecovered;
        bool isStandby = server.Role == ServerRole.Standby && isOurs;
        var quorum = state.Quorums[^1];
        return new DatabaseView(
            server.Role,
            server.Role == ServerRole.Primary && isOurs && state.Primary == selfId
                && server.Permit.Allows(nowMs),
            state.Epoch, server.Timeline,
            isStandby && answer.PrimaryEndLsn != 0
                ? Math.Max(0, (long)(answer.PrimaryEndLsn - server.ReplayedLsn))
                : null,
            isStandby ? server.LagMs / 1000.0 : null,
            isStandby && quorum.Needed > 0 && quorum.Standbys.Contains(selfId),
            answer.Members ?? [])
        {
            IsStandby = isStandby,
        };
    }

    /// <summary>Whether it is a standby with the cluster's data.</summary>
    public bool IsStandby { get; init; } = Role == ServerRole.Standby;
}

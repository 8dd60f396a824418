// How management begins, and what an operator is told while it cannot.
// Threading: the leader's loop, with _gate held. Failure: none; the next decision tries again.
using PgRaft.Core;
using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

internal sealed partial class DatabaseLeader
{
    // Members that do not take part say nothing.
    private const int FoundingLimitMs = 5000;

    // As of this member's last decision as the leader; read by any thread.
    private volatile string? _whyNotFounded;

    // Management begins when every member can read what is agreed, and one server is the primary of
    // all that take part.
    private FailoverState? Founded()
    {
        var members = _node.GetMembers().Select(m => m.Address.NodeId).ToArray();
        var reports = _heard.Values.Where(h => members.Contains(h.Report.NodeId))
            .Select(h => h.Report).ToArray();
        var primaries = reports.Where(r => r.Role == ServerRole.Primary).ToArray();
        bool isComplete = reports.Length == members.Length
            || (reports.Length > members.Length / 2 && NowMs - _stateSinceMs > FoundingLimitMs);
        string? reason = WhyNotFounded(isComplete, primaries.Length);

        // Members on which it was switched off again say no more.
        bool isWanted = _heard.Values.Any(h => NowMs - h.HeardMs < FoundingLimitMs);
        _whyNotFounded = isWanted ? reason : null;
        if (isWanted && reason is not null)
        {
            _trouble.Say(_logger, reason);
        }

        if (reason is not null || primaries[0].History is not { } history)
        {
            return null;
        }

        return new FailoverState
        {
            SystemId = primaries[0].SystemId,
            Epoch = 1,
            Phase = EpochPhase.Running,
            Primary = primaries[0].NodeId,
            Line = new TimelineHistory(history),
            Quorums = [new SyncQuorum(primaries[0].NodeId, 0)],
        };
    }

    private string? WhyNotFounded(bool isComplete, int primaries) =>
        _node.DataVersion < DataVersions.WithFailover
            ? $"not every member is known to read data version {DataVersions.WithFailover}; "
                + "pgraft.settings_check on the leader names those to start or upgrade"
        : !isComplete ? "not every member has reported its server"
        : primaries != 1 ? $"{primaries} of the servers are primaries, and exactly one must be"
        : null;
}

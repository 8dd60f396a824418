// Where a read replica gets its WAL: from a standby of its zone if the primary is elsewhere, so
// that the WAL crosses to that zone once; otherwise, or if that does not work, from the primary.
//
// Either way it is compared with the epoch's primary first. A standby feeds only in the epoch in
// which it was compared itself (standbys.c), so it has nothing but that primary's WAL.
// Threading: as MemberState. Failure: none.
using System.Globalization;

namespace PgRaft.Core.Failover;

internal sealed class Feeding
{
    // A replica leaves its feeder after so long without progress. A new connection or a busy moment
    // takes less.
    private const int StuckMs = 5000;
    private const int RetryMs = 60_000;

    private ulong _endLsn;
    private long _keptUpMs = long.MinValue / 2;
    private long _fedSinceMs;
    private long _notBeforeMs;

    /// <summary>The node id of the standby that feeds the replica; 0 = the primary does.</summary>
    public int FeederId { get; private set; }

    /// <summary>Whether the replica is connected, and has lately had all WAL or more than
    /// before.</summary>
    public bool GetsWal(ServerState server, long nowMs) =>
        server is { IsReceiving: true, IsConnecting: false } && nowMs - _keptUpMs <= StuckMs;

    /// <summary>Chooses the replica's role. "direct" is the one with which it would follow the
    /// primary.</summary>
    public RoleSettings RoleOf(in Turn turn, RoleSettings direct, string? zone)
    {
        var (server, nowMs) = (turn.Server, turn.NowMs);
        if (turn.IsStreaming
            && (server.EndLsn != _endLsn || server.EndLsn >= turn.Answer.PrimaryEndLsn))
        {
            _keptUpMs = nowMs;
        }

        _endLsn = server.EndLsn;
        if (FeederId != 0 && nowMs - Math.Max(_keptUpMs, _fedSinceMs) > StuckMs)
        {
            _notBeforeMs = nowMs + RetryMs;
        }

        // A delayed replica is not fed, because it needs the slot that only the primary keeps for
        // it. Nor is one whose primary has a Unix socket for its address, and so is on this
        // machine.
        var feeder = zone is null || server.IsDelayed || nowMs < _notBeforeMs
            || turn.Answer.PrimaryHost is ['/', ..]
            ? null
            : FindFeeder(turn.State, turn.Answer.Members ?? [], zone);
        _fedSinceMs = feeder?.NodeId == FeederId ? _fedSinceMs : nowMs;
        FeederId = feeder?.NodeId ?? 0;
        if (feeder?.Address is not { } address)
        {
            return direct;
        }

        int colon = address.LastIndexOf(':');
        int port = int.Parse(address.AsSpan(colon + 1), CultureInfo.InvariantCulture);
        return direct with
        {
            Connection = (address[..colon], port, turn.ConnInfo),
            FedFor = (turn.Answer.PrimaryHost!, turn.Answer.PrimaryPort),
        };
    }

    /// <summary>The replica does not follow now. When it follows again, it begins with the
    /// primary.</summary>
    public void Reset() => FeederId = 0;

    private DatabaseRow? FindFeeder(FailoverState state, DatabaseRow[] members, string zone)
    {
        bool IsHere(int id) => zone.Equals(state.ZoneOf(id), StringComparison.OrdinalIgnoreCase);

        return IsHere(state.Primary) ? null : members
            .Where(m => IsHere(m.NodeId) && m is { LagSeconds: not null }
                and ({ Note: null } or { NoteCode: NoteCodes.LacksSlots }))
            .OrderByDescending(m => m.NodeId == FeederId).FirstOrDefault();
    }
}

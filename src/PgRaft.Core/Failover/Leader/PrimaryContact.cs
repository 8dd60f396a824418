// What a node has learnt of the primary, as the leader or from one. It outlasts terms: the primary
// and the leader may be lost together.
// Threading: its owner's lock. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>The last that was heard of the primary.</summary>
public sealed class PrimaryContact
{
    // An election takes less. A node that was out of contact for longer may have missed permits.
    private const int LongestGapMs = 5000;

    private Timeline _timeline;
    private ulong _walEndLsn;
    private int _answeredBy;
    private long _answeredMs;
    private long _inContactMs;
    private long? _permitMs;

    /// <summary>Another node has answered this node's report.</summary>
    public void OnAnswer(DatabaseAnswer answer, int leaderId, FailoverState? state, long nowMs)
    {
        (_answeredBy, _answeredMs) = (leaderId, nowMs);
        OnWalEnd(state, answer.PrimaryEndLsn);
        long? sinceMs = answer.SincePermitMs ?? (answer.Status?.TakesWrites == true ? 0 : null);
        OnContact(nowMs - sinceMs, nowMs);
    }

    // This node leads, or has an answer from the leader; perhaps with the time of a permit.
    internal void OnContact(long? permitMs, long nowMs)
    {
        _permitMs = permitMs ?? (nowMs - SincePermitMs(nowMs));
        _inContactMs = nowMs;
    }

    // How long ago a primary last had a permit, from whichever leader; null = not known.
    internal long? SincePermitMs(long nowMs) =>
        nowMs - _inContactMs <= LongestGapMs ? nowMs - _permitMs : null;

    internal void OnWalEnd(FailoverState? state, ulong lsn)
    {
        if (lsn != 0 && state is { Phase: EpochPhase.Running })
        {
            (_timeline, _walEndLsn) = (state.History.Newest, lsn);
        }
    }

    // The end of the primary's WAL, as far as is known; 0 = not at all.
    internal ulong EndOf(FailoverState state) => _timeline == state.History.Newest ? _walEndLsn : 0;

    // How much of the primary's WAL a server lacks, as far as is known.
    internal long LagOf(FailoverState state, ulong endLsn) =>
        _timeline == state.History.Newest ? Math.Max(0, (long)(_walEndLsn - endLsn)) : 0;

    // For a leader that has just been elected. If the last one was the primary itself, that has
    // been silent since its last answer. It still gets a moment to ask: its successor has to wait
    // out a permit anyway.
    internal long SilentSinceMs(FailoverState state, long nowMs) => _answeredBy != state.Primary
        ? nowMs
        : Math.Max(_answeredMs, nowMs - state.FailoverAfterMs + (Permits.LengthMs(state) / 4));
}

// What a member has to remember of its server's data: starts, timelines, and that restored data has
// caught up.
// Threading: as MemberState. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class RecordChanges(int selfId)
{
    private ulong _catchUpLsn;

    // The permit has no epoch until this member has acted in one since the server's start. Null if
    // the record knows of that start.
    public static MemberRecord? AfterStart(MemberRecord record, ServerState server, bool isOurs)
    {
        if (server.Permit.Epoch != 0 || server.Permit.IsOpen)
        {
            return null;
        }

        ulong lsn = server.Role != ServerRole.Primary || !isOurs ? record.RestartedLsn
            : record.RestartedLsn == 0 ? server.StartedLsn
            : Math.Min(record.RestartedLsn, server.StartedLsn);
        return record.ReportedEpoch == 0 && record.RestartedLsn == lsn
            ? null
            : record with { ReportedEpoch = 0, ReportedLsn = 0, RestartedLsn = lsn };
    }

    // A timeline that it has begun itself comes from this epoch.
    public static MemberOrder.Save? Register(in Turn turn)
    {
        var (record, history) = (turn.Record, turn.History);
        bool isNew = !record.History.Contains(history.Newest);
        bool isReady = !isNew && record.RestartedLsn == 0 && record.IsCompared(turn.State);
        return isReady ? null : new(record with
        {
            RestartedLsn = 0,
            ComparedEpoch = turn.State.Epoch,
            History = isNew
                ?
                [
                    .. history.Timelines.SkipLast(1),
                    history.Newest with { Origin = turn.State.Epoch },
                ]
                : record.History,
        });
    }

    /// <summary>What the member has learnt in a turn; null = nothing.</summary>
    public MemberOrder? Next(in Turn turn)
    {
        var (state, record) = (turn.State, turn.Record);

        // One that was promoted by hand has its own timeline, whatever its number. Those before it
        // are the ones that it has followed, and may have commits that it has confirmed.
        if (turn.IsPrimary && state.Primary != selfId && record.Following.Count > 0)
        {
            var before = turn.Server.Timelines.SkipLast(1);
            var followed = record.Following.Where(t => before.Contains(t with { Origin = 0 }));
            return new MemberOrder.Save(
                record with { History = [.. record.History.Union(followed)], Following = [] });
        }

        // Restored data may begin one just where the member remembers another.
        if (turn.IsPrimary && turn.Server.IsRestored && record.ReportedEpoch == 0
            && turn.History.Newest is { StartLsn: > 0 } newest && record.History.Contains(newest))
        {
            Timeline[] older = [.. record.History.Where(t => t != newest)];
            return new MemberOrder.Save(record with { History = older, Following = [] });
        }

        // Whoever has had WAL of the registered timeline from its primary has that timeline.
        if (turn.IsStreaming && !record.History.SequenceEqual(state.History.Timelines))
        {
            return new MemberOrder.Save(record with { History = state.History.Timelines });
        }

        return turn.Server.IsRestored && HasCaughtUp(turn) ? new MemberOrder.ForgetRestore() : null;
    }

    // The goal stays where it was first: under load a standby never has all at once.
    private bool HasCaughtUp(in Turn turn)
    {
        var state = turn.State;
        bool isRegistered = state.Phase == EpochPhase.Running && turn.Record.Epoch == state.Epoch
            && turn.History.Newest == state.History.Newest;
        _catchUpLsn = !isRegistered || !turn.IsStreaming ? 0
            : _catchUpLsn == 0 ? turn.Answer.CatchUpLsn
            : _catchUpLsn;
        return (_catchUpLsn != 0 && turn.Server.EndLsn >= _catchUpLsn)
            || (isRegistered && turn.IsPrimary && state.Primary == selfId
                && turn.Record.RestartedLsn == 0);
    }
}

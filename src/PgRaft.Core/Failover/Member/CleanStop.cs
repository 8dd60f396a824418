// How a primary that is shut down comes back without a rewind. Its shutdown checkpoint comes after
// its report, so the standbys wait a moment for that; and it starts as a standby, which writes no
// more. Safety needs neither: a server that has diverged all the same is rewound.
// Threading: as MemberState. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class CleanStop(Roles roles)
{
    // Writes pause while the standbys wait, so the longer checkpoint of a busy server is not waited
    // for.
    private const int CheckpointLimitMs = 1000;

    /// <summary>How long standbys may hold back their reports; 0 = the primary does not stop.
    /// </summary>
    public static int WaitMs(FailoverState state) => state.Phase == EpochPhase.Vacant
        && state.Events.Any(
            e => e.Number == state.OpenEvent && e.Marks.HasFlag(EventMarks.CleanStop))
        ? Math.Min(CheckpointLimitMs, state.FailoverAfterMs)
        : 0;

    /// <summary>What a member must do before its report when the primary stops; null =
    /// nothing.</summary>
    public Move? Next(in Turn turn, long stateSinceMs)
    {
        var (state, server) = (turn.State, turn.Server);
        var role = new RoleSettings(state.Epoch);
        if (roles.IsLast(role) || WaitMs(state) == 0)
        {
            return null;
        }

        // A primary gives up its role only if it is shutting down and has no sessions left. A
        // server that continues keeps the role, by which older data of it is recognized as a
        // primary's. And without the role, sessions would see commits that no standby has.
        if (turn.IsPrimary)
        {
            return server is { IsShuttingDown: true, Sessions: 0 }
                ? new Move(MemberPhase.StoppingReceiver, roles.Set(role, turn.NowMs))
                : null;
        }

        return server.IsReceiving && server.RoleUpstream == state.Primary
            && turn.NowMs - stateSinceMs < WaitMs(state)
            ? new Move(MemberPhase.StoppingReceiver, IsBusy: true)
            : null;
    }
}

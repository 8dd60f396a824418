// The orders of a server while the state names another as the primary: it joins that one (Joining),
// keeps following it, and restarts for settings.
// Threading: as MemberState. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class StandbySteps(int selfId, MemberKind kind, Roles roles, Draining draining)
{
    private readonly Joining _joining = new(roles, draining);
    private readonly ArchiveUse _archive = new();

    /// <summary>Where a read replica gets its WAL; null for any other kind.</summary>
    public Feeding? Feeding { get; } = kind == MemberKind.Replica ? new Feeding() : null;

    /// <summary>See <see cref="ServerObservation.IsTooFarBehind"/>. The time that it waits for WAL
    /// counts only while there is a primary to get it from.</summary>
    public bool IsTooFarBehind(in Turn turn) =>
        turn.State.Phase == EpochPhase.Running && turn.State.Primary != selfId
        && turn.Answer.PrimaryTimeline == turn.State.History.Newest
        && _joining.IsTooFarBehind(turn);

    public Move Step(in Turn turn, MemberStep step, in MemberInput input) => step switch
    {
        MemberStep.Wait when StandbyRestart.IsUrgent(turn)
            && _joining.RestartForSettings(turn, selfId) is { } restart => restart,
        MemberStep.Wait => Wait(turn, input.Checks),
        MemberStep.Follow or MemberStep.KeepFollowing
            when _joining.RestartForSettings(turn, selfId) is { } restart => restart,
        MemberStep.KeepFollowing => KeepFollowing(turn, input),
        _ => _joining.Next(turn, step),
    };

    /// <summary>Restarts an appointed server as a standby, with the data that it has. That ends the
    /// epoch, and its next promotion begins a timeline with a free number.</summary>
    public Move Demote(in Turn turn) => _joining.Restart(turn, JoinKind.Follow);

    private Move Wait(in Turn turn, UpstreamCheck[]? checks) =>
        turn.State.Phase != EpochPhase.Running ? new Move(MemberPhase.Reported, IsBusy: true)
        : turn.Server.RoleUpstream == turn.State.Primary
            ? new Move(MemberPhase.Following, FollowSilentPrimary(turn, checks))
        : new Move(MemberPhase.Joining);

    // While a lost primary cannot be replaced, the archive may bring the standby near enough.
    private MemberOrder? FollowSilentPrimary(in Turn turn, UpstreamCheck[]? checks) =>
        roles.Last is { Connection: not null } last && last.Epoch == turn.State.Epoch
        && _archive.IsNeededToFollow(turn, checks) != last.UsesArchive
            ? roles.Set(last with { UsesArchive = !last.UsesArchive }, turn.NowMs)
            : null;

    // The role is ordered again if necessary: the primary's address or this member's settings may
    // have changed, or another release or ALTER SYSTEM may have written the role.
    private Move KeepFollowing(in Turn turn, in MemberInput input)
    {
        if (turn.Answer.PrimaryHost is not { } host)
        {
            return new Move(MemberPhase.Following);
        }

        var direct = Joining.Follower(turn, host) with
        {
            UsesArchive = _archive.IsNeededToFollow(turn, input.Checks),
        };
        var role = Feeding?.RoleOf(turn, direct, input.Settings.Zone) ?? direct;
        return new Move(
            MemberPhase.Following,
            roles.IsLast(role) && turn.Server.IsReceiving ? null : roles.Set(role, turn.NowMs));
    }
}

// What the Raft leader does about the database next. A pure function, so that a search can try it
// in every situation of a small world (tests/PgRaft.Core.Tests/Failover).
//
//   epoch      situation                                               the leader
//   running    primary without a permit for failover_after, its disk   ends the epoch
//              hangs as long, or its server ends; the members that
//              are heard can replace it
//              primary has restarted                                   ends the epoch
//              primary has a problem, and a standby has none           has it hand over
//              primary hands over, and its successor has all commits   ends the epoch
//              standbys were lost or have come                         sets another quorum
//              a new quorum has all the WAL that older ones had        drops the older ones
//   vacant     permits may exist, and the last primary has not         waits
//              reported
//              somebody who is heard has not reported yet              waits for a moment
//              the reports of those who have no more WAL than the      waits
//              best one do not cover acknowledged commits
//              one that is waited for has restarted since its report   ends the epoch
//              otherwise                                               appoints the successor, or
//                                                                      the one with the most WAL
//   promoting  the appointed server is silent for failover_after,      ends the epoch
//              or has withdrawn its report
//
// Threading: pure. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>Kinds of steps.</summary>
public enum LeaderStep
{
    /// <summary>Nothing is to be done now.</summary>
    Wait,

    /// <summary>Propose the end of the epoch; all servers report then.</summary>
    EndEpoch,

    /// <summary>Propose that the primary hands over to a standby.</summary>
    HandOver,

    /// <summary>Propose the next primary.</summary>
    Appoint,

    /// <summary>Propose another quorum for the primary's commits.</summary>
    SetQuorum,

    /// <summary>Propose that only the present quorum counts.</summary>
    DropOlderQuorums,
}

/// <summary>A step of the leader.</summary>
/// <param name="Step">Its kind.</param>
/// <param name="Quorum">Of an appointment, with the new primary; of a quorum that is set or that
/// remains.</param>
/// <param name="Successor">Node id of the standby that the primary hands over to.</param>
/// <param name="Reason">Why, for people; null = all is well, or the step says it.</param>
public readonly record struct LeaderAction(
    LeaderStep Step, SyncQuorum? Quorum = null, int Successor = 0, string? Reason = null)
{
    /// <summary>The same step for another reason is the same step.</summary>
    public bool Equals(LeaderAction other) =>
        (Step, Successor) == (other.Step, other.Successor) && Equals(Quorum, other.Quorum);

    /// <inheritdoc/>
    public override int GetHashCode() => HashCode.Combine(Step, Quorum, Successor);
}

/// <summary>Decides for the leader.</summary>
public static class LeaderDecision
{
    /// <summary>The next step; it is proposed with the epoch of the state.</summary>
    public static LeaderAction Next(FailoverState state, LeaderObservations seen) =>
        state.Phase switch
        {
            EpochPhase.Vacant => AwaitReports(state, seen),
            EpochPhase.Promoting => AwaitPromotion(state, seen),
            _ => Watch(state, seen),
        };

    /// <summary>Whether a server may have a permit to write. The leader must have been confirmed by
    /// a majority since the server asked.</summary>
    public static bool MayWrite(FailoverState state, ServerObservation server) =>
        state.Phase == EpochPhase.Running && state.Primary == server.NodeId && server.IsPrimary
        && server.Epoch == state.Epoch && server.History.Newest == state.History.Newest;

    /// <summary>The standbys that a healthy primary can hand over to, the best first.</summary>
    public static IEnumerable<MemberObservation> Successors(
        FailoverState state, IEnumerable<MemberObservation> members) =>
        members.Where(m => m.NodeId != state.Primary && m.Priority > 0
                && m.FollowsEpoch == state.Epoch)
            .OrderBy(m => m.IsDelayed)
            .ThenBy(m => m.HasProblem)
            .ThenByDescending(m => m.Priority)
            .ThenByDescending(m => m.FlushedLsn);

    /// <summary>Whether a server may become the primary without losing more than is allowed.
    /// </summary>
    public static bool IsNearEnough(FailoverState state, MemberObservation member) =>
        state.Mode != SyncMode.Async || member.LagBytes <= state.MaxLagBytes;

    /// <summary>Whether the epoch ends if its primary fails now.</summary>
    public static bool MayReplacePrimary(FailoverState state, LeaderObservations seen)
    {
        // Reports only help if one of those who give them can be promoted.
        var heard = seen.Members.Where(m => IsHeard(state, seen, m)).ToArray();
        return !seen.IsPaused && heard.Any(m => m.Priority > 0 && IsNearEnough(state, m))
            && Covers(state, seen, heard);
    }

    /// <summary>From where the WAL of the server that has just been appointed may differ from a
    /// standby's on the same timeline; else null.</summary>
    public static ulong? ResumesAt(FailoverState appointed, LeaderObservations seen) =>
        seen.Members.FirstOrDefault(m => m.NodeId == appointed.Primary) is
        { Report.AgreedLsn: var lsn } and ({ IsRestarted: true } or { HasForeignWal: true })
        && seen.Members.Any(m => m.Report?.Epoch != appointed.Epoch || m.Report?.AgreedLsn > lsn)
            ? lsn
            : null;

    private static LeaderAction End(string reason) => new(LeaderStep.EndEpoch, Reason: reason);

    private static LeaderAction Wait(string reason) => new(LeaderStep.Wait, Reason: reason);

    // A report holds only until the server restarts: its data may be other data then.
    private static LeaderAction AwaitPromotion(FailoverState state, LeaderObservations seen) =>
        !IsHeard(state, seen, state.Primary) ? End("the appointed server is silent")
        : seen.Members.Any(m => m.NodeId == state.Primary && (m.HasWithdrawn || m.IsLeftAlone))
            ? End("the appointed server has restarted or failed")
        : Wait("the appointed server promotes itself");

    // A member reports once in an epoch.
    private static LeaderAction AwaitReports(FailoverState state, LeaderObservations seen)
    {
        var action = Appoint(state, seen);
        return action.Step == LeaderStep.Wait
            && seen.Members.Any(m => m.HasWithdrawn && !m.IsLeftAlone && IsHeard(state, seen, m))
            ? End("a server has restarted since its report")
            : action;
    }

    private static LeaderAction Watch(FailoverState state, LeaderObservations seen)
    {
        // Also during maintenance: it is appointed again if its data is still the newest.
        if (seen.Primary is { IsRestarted: true })
        {
            return End("the primary has restarted");
        }

        if (seen.Primary is not { IsLeaving: false, IsStalled: false } primary
            || seen.NowMs - primary.RenewedMs > state.FailoverAfterMs)
        {
            return MayReplacePrimary(state, seen) ? End(FailureOf(seen.Primary))
                : seen.IsPaused ? Wait("the primary is not replaced during maintenance")
                : Wait("no reachable standby is known to have all acknowledged commits");
        }

        if (state.Successor != 0)
        {
            return primary.IsDrained && HasSuccessorAll(state, seen, primary)
                ? End("the primary has handed over")
                : Wait("the successor does not have all commits yet");
        }

        var successor = primary.HasProblem && !seen.IsPaused
            ? Successors(state, seen.Members)
                .FirstOrDefault(m => !m.HasProblem && !m.IsDelayed && IsHeard(state, seen, m))
            : null;
        return successor is null
            ? KeepQuorum(state, seen, primary)
            : new LeaderAction(LeaderStep.HandOver, Successor: successor.NodeId);
    }

    private static string FailureOf(PrimaryObservation? primary) =>
        primary is { IsLeaving: true } ? "the primary stops"
        : primary is { IsStalled: true } ? "the primary's disk is stalled"
        : "the primary is silent";

    private static bool HasSuccessorAll(
        FailoverState state, LeaderObservations seen, PrimaryObservation primary) =>
        seen.Members.Any(m => m.NodeId == state.Successor && m.FollowsEpoch == state.Epoch
            && m.FlushedLsn >= primary.WalEndLsn && IsHeard(state, seen, m));

    private static LeaderAction KeepQuorum(
        FailoverState state, LeaderObservations seen, PrimaryObservation primary)
    {
        var present = state.Quorums[^1];
        var wanted = QuorumOf(
            state, state.Primary,
            seen.Members.Where(m => m.FollowsEpoch == state.Epoch && IsHeard(state, seen, m)));
        if (wanted is null && present.Needed != state.NeededStandbys)
        {
            return new LeaderAction(LeaderStep.SetQuorum, QuorumOfAll(state, seen, state.Primary));
        }

        if (wanted is not null && !wanted.Equals(present)
            && state.Quorums.Count < FailoverState.MostQuorums)
        {
            return new LeaderAction(LeaderStep.SetQuorum, wanted);
        }

        return state.Quorums.Count > 1 && present.Equals(primary.InForce)
            && seen.Members.Count(m => HasWal(state, present, m, primary)) >= present.Needed
            ? new LeaderAction(LeaderStep.DropOlderQuorums, present)
            : default;
    }

    private static bool HasWal(
        FailoverState state, SyncQuorum quorum, MemberObservation member,
        PrimaryObservation primary) => quorum.Standbys.Contains(member.NodeId)
        && member.FollowsEpoch == state.Epoch && member.FlushedLsn >= primary.WalEndLsn;

    private static LeaderAction Appoint(FailoverState state, LeaderObservations seen)
    {
        var reported = seen.Members.Where(m => m.Report?.Epoch == state.Epoch).ToArray();
        bool isClosed = seen.NowMs >= seen.PermitsEndMs
            || reported.Any(m => m.NodeId == state.Primary);
        bool mayHearMore = seen.NowMs < seen.ReportDeadlineMs && seen.Members.Any(
            m => m.Priority > 0 && IsHeard(state, seen, m) && !reported.Contains(m));
        if (!isClosed || mayHearMore)
        {
            return Wait(isClosed
                ? "not all servers have reported their WAL"
                : "the last primary's permit may still be valid");
        }

        if (MayDisproveRestart(state, seen, reported))
        {
            return Wait("the primary has restarted, and not all standbys have reported their WAL");
        }

        var next = reported
            .Where(m => m.Priority > 0 && IsHeard(state, seen, m) && IsNearEnough(state, m)
                && HasAll(state, seen, reported, m))
            .OrderByDescending(m => m.NodeId == state.Successor)
            .ThenBy(m => m.IsDelayed)
            .ThenByDescending(m => m.Report!.Value.AgreedLsn)
            .ThenByDescending(m => m.IsRestarted && m.NodeId == state.Primary)
            .ThenByDescending(m => m.Priority)
            .ThenByDescending(m => m.NodeId == state.Primary)
            .ThenBy(m => m.NodeId)
            .FirstOrDefault();
        return next is null
            ? Wait("no server that may be promoted is known to have all acknowledged commits")
            : new LeaderAction(LeaderStep.Appoint, FirstQuorumOf(state, seen, next.NodeId));
    }

    // A primary that was put back from a snapshot is given away by a standby with more WAL. So all
    // that are up are waited for, unless the other reports are enough by themselves.
    private static bool MayDisproveRestart(
        FailoverState state, LeaderObservations seen, MemberObservation[] reported) =>
        seen.NowMs < seen.RestartDeadlineMs && reported.Any(m => m.IsRestarted)
        && seen.Members.Any(
            m => !m.IsLeftAlone && IsHeard(state, seen, m) && !reported.Contains(m))
        && (state.Mode == SyncMode.Async
            || !Covers(state, seen, [.. reported.Where(m => !m.IsRestarted)]));

    // An acknowledged commit is on one of those whose reports cover it, and the candidate has all
    // that they have. Whoever has reported more, and is silent now, need not be waited for.
    private static bool HasAll(
        FailoverState state, LeaderObservations seen, MemberObservation[] reported,
        MemberObservation candidate) => Covers(
            state, seen,
            [
                .. reported.Where(
                    m => m.Report!.Value.AgreedLsn <= candidate.Report!.Value.AgreedLsn),
            ]);

    // A server that has lost WAL counts only together with all members: then there is no more to
    // be had. That holds in async mode too, where any other server is enough.
    private static bool Covers(
        FailoverState state, LeaderObservations seen, MemberObservation[] some)
    {
        int[] counted =
        [
            .. some.Where(m => some.Length == seen.Members.Count || !HasLostWal(state, seen, m))
                .Select(m => m.NodeId),
        ];
        return counted.Length > 0 && state.IsCoveredBy(counted);
    }

    // No standby has more of a primary's WAL than the primary had.
    private static bool HasLostWal(
        FailoverState state, LeaderObservations seen, MemberObservation member) =>
        member.IsRestored
        || (member.IsRestarted && member.Report is { } own && own.Epoch == state.Epoch
            && seen.Members.Any(
                m => m.Report is { } other && other.Epoch == state.Epoch
                    && other.AgreedLsn > own.AgreedLsn));

    /// <summary>What the commits of a server that is appointed now depend on. In strict mode too
    /// few may have reported; its commits wait for the others then.</summary>
    public static SyncQuorum FirstQuorumOf(
        FailoverState state, LeaderObservations seen, int primary)
    {
        var heard = seen.Members.Where(
            m => m.Report?.Epoch == state.Epoch && IsHeard(state, seen, m));
        return QuorumOf(state, primary, heard) ?? QuorumOfAll(state, seen, primary);
    }

    // Where strict mode has too few standbys, commits wait for whichever members come.
    private static SyncQuorum QuorumOfAll(
        FailoverState state, LeaderObservations seen, int primary) => new(
            primary, state.NeededStandbys,
            [.. seen.Members.Select(m => m.NodeId).Where(id => id != primary)]);

    // Null in strict mode if there are too few: then commits wait.
    // A commit that only servers have which cannot be promoted would keep all others from it, so
    // those count only if there are too few others.
    private static SyncQuorum? QuorumOf(
        FailoverState state, int primary, IEnumerable<MemberObservation> standbys)
    {
        var all = standbys.Where(m => m.NodeId != primary).ToArray();
        var able = all.Where(m => m.Priority > 0).ToArray();
        int[] ids = state.Mode == SyncMode.Async
            ? []
            : [.. (able.Length < state.NeededStandbys ? all : able).Select(m => m.NodeId)];
        return state.Mode == SyncMode.Strict && ids.Length < state.NeededStandbys
            ? null
            : new SyncQuorum(primary, Math.Min(state.NeededStandbys, ids.Length), ids);
    }

    private static bool IsHeard(FailoverState state, LeaderObservations seen, int nodeId) =>
        seen.Members.Any(m => m.NodeId == nodeId && IsHeard(state, seen, m));

    private static bool IsHeard(
        FailoverState state, LeaderObservations seen, MemberObservation member) =>
        seen.NowMs - member.HeardMs <= state.FailoverAfterMs;
}

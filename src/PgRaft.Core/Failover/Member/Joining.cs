// How a member's server becomes a standby of the primary: as it is, rewound, or copied again.
//
// The server restarts without an upstream, and is then compared with the cluster's history again.
// That is needed because a primary writes WAL until the moment that it ends, and because another
// server may become the primary before a copy is complete.
// Threading: as MemberState. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class Joining(Roles roles, Draining draining)
{
    // A standby may be getting WAL from an archive, which shows only in that its WAL grows. So it
    // counts as stuck only after this long without new WAL.
    private const int StuckMs = 10_000;

    // An archiver that has made no progress for so long is not waited for.
    private const int ArchiverLimitMs = 30_000;

    // Commits lack a standby for a moment after each change. That is no reason to risk WAL.
    private const int NeededMs = 10_000;

    private const int DrainLimitMs = 6000;

    private long? _drainingSinceMs;
    private long? _neededSinceMs;
    private (ulong Lsn, long Epoch, long SinceMs) _standing;
    private bool _isTooFarBehind;
    private (int Files, long SinceMs) _unarchived;
    private TimelineHistory? _cleanedFor;

    public static RoleSettings Follower(in Turn turn, string host) =>
        new(turn.State.Epoch, turn.State.Primary)
        {
            Connection = (host, turn.Answer.PrimaryPort, turn.ConnInfo),
        };

    /// <summary>Says what a standby is waiting for before it can tell how much WAL it
    /// has.</summary>
    public static string WhyEndIsUnknown(ServerState server) =>
        server is { IsReceiving: false, RoleUpstream: 0, EndLsn: 0 }
            ? "it replays its WAL, to find where that ends"
            : "it waits for its WAL receiver to stop";

    /// <summary>Whether the standby needs WAL that the primary no longer has, and that no archive
    /// supplies. Once true, this stays true until the standby gets more WAL or the epoch changes,
    /// also while it tries to connect.</summary>
    public bool IsTooFarBehind(in Turn turn)
    {
        var server = turn.Server;
        if ((server.EndLsn, turn.State.Epoch) != (_standing.Lsn, _standing.Epoch))
        {
            (_standing, _isTooFarBehind) = ((server.EndLsn, turn.State.Epoch, turn.NowMs), false);
        }

        // The archive is opened only when the primary's lack is known, and then needs time too.
        bool isBehind = ArchiveUse.IsBehindPrimarysWal(turn);
        if (!isBehind)
        {
            _standing.SinceMs = turn.NowMs;
        }

        return _isTooFarBehind = isBehind
            && server is { Role: ServerRole.Standby, IsDelayed: false }
            && (_isTooFarBehind
                || (!server.IsReceiving && turn.NowMs - _standing.SinceMs > StuckMs));
    }

    public Move Next(in Turn turn, MemberStep step)
    {
        var (state, server, record) = (turn.State, turn.Server, turn.Record);
        if (turn.Answer.PrimaryHost is not { } host)
        {
            return new Move(MemberPhase.Joining, Reason: "it waits for the primary");
        }

        // With an error in its settings, the server would not load a new role. Its note in the
        // status says so.
        if (!turn.IsPrimary && server.HasSettingsError)
        {
            return new Move(MemberPhase.Joining);
        }

        // How much WAL a standby has is known only once it has stopped receiving, from any server.
        if (!turn.IsPrimary
            && (server.EndLsn == 0 || server.IsReceiving || server.RoleUpstream != 0))
        {
            return new Move(
                MemberPhase.StoppingReceiver, roles.Set(new RoleSettings(record.Epoch), turn.NowMs),
                WhyEndIsUnknown(server), IsBusy: true);
        }

        if (turn.IsPrimary && turn.CloseGate() is { } close)
        {
            return Busy(close);
        }

        if (record.Epoch != state.Epoch)
        {
            return Busy(new MemberOrder.Save(record with { Epoch = state.Epoch }));
        }

        // The server still aims at a timeline whose files were removed, so its history is known
        // only after a restart.
        if (server.AimsAtRemovedTimeline)
        {
            return (turn.IsPrimary ? null : RememberTimelines(turn)) is { } save
                ? Busy(save)
                : Restart(turn, JoinKind.Follow);
        }

        return step switch
        {
            MemberStep.Follow when !turn.IsPrimary && !server.IsTorn => Busy(
                RememberTimelines(turn) ?? roles.Set(Follower(turn, host), turn.NowMs)),
            MemberStep.Follow => Restart(turn, JoinKind.Follow),
            MemberStep.Rewind => Restart(turn, JoinKind.Rewind),
            _ => Restart(turn, JoinKind.Clone),
        };
    }

    /// <summary>Restarts a standby that could follow as it is, if a restart is ordered or its
    /// settings need one. Returns null if it simply keeps following.</summary>
    public Move? RestartForSettings(in Turn turn, int selfId)
    {
        if (turn.IsPrimary || !turn.State.IsSteady || turn.Server.HasSettingsError
            || turn.State.Revision < turn.Answer.Revision)
        {
            return null;
        }

        if (StandbyRestart.IsOrdered(turn, selfId) || turn.Answer.IsRestartDue)
        {
            return AwaitPoolers(turn) ?? Restart(turn, JoinKind.Follow);
        }

        _drainingSinceMs = null;
        if (!StandbyRestart.IsNeeded(turn))
        {
            return null;
        }

        var move = turn.Answer.MayRestartForRejoin || StandbyRestart.IsUrgent(turn)
            ? Restart(turn, JoinKind.Follow)
            : new Move(MemberPhase.Joining)
            {
                Note = "waiting to restart until the others form a majority",
            };
        return move with { WantsToRejoin = true };
    }

    public Move Restart(in Turn turn, JoinKind how)
    {
        var (state, server) = (turn.State, turn.Server);
        if (server.KeptSessions > 0)
        {
            return Busy(null, "it ends its idle sessions");
        }

        // The new role ends the wait for standbys, which would show clients commits that no standby
        // has. So the present sessions are ended first. Later sessions stay, because an operator
        // may read a server that keeps its data.
        var role = new RoleSettings(state.Epoch);
        if (turn.IsPrimary && !roles.IsLast(role) && draining.AwaitsSessions(server, turn.NowMs))
        {
            return Busy(draining.EndSessions(server));
        }

        if (roles.Set(role, turn.NowMs) is { } order)
        {
            return Busy(order);
        }

        if (how != JoinKind.Follow && WaitToReplaceData(turn) is { } wait)
        {
            return wait;
        }

        var next = how == JoinKind.Follow ? null : turn.Record with
        {
            History = state.History.Timelines,
            Following = [],
            RestartedLsn = 0,
            ComparedEpoch = state.Epoch,
        };
        return Busy(new MemberOrder.Restart(how, state.Epoch, state.Primary, next)) with
        {
            WantsToRejoin = next is not null,
        };
    }

    // A rewind fetches the primary's WAL since the fork, and about as much new data.
    private static bool LacksRoom(in Turn turn) => turn.Server.Archive.IsPiledUp
        && Math.Max(0, (long)(turn.Answer.PrimaryEndLsn - turn.Server.EndLsn))
            >= turn.Server.RewindRoomBytes / 3;

    private static Move Busy(MemberOrder? order, string? reason = null) =>
        new(MemberPhase.Joining, order, reason, IsBusy: true);

    // Readers finish their transactions first, while the standby still gets WAL.
    private Move? AwaitPoolers(in Turn turn)
    {
        if (turn.Server.UndrainedPoolers == 0 || turn.NowMs - _drainingSinceMs >= DrainLimitMs)
        {
            return null;
        }

        var order = _drainingSinceMs is null ? new MemberOrder.Drain() : null;
        _drainingSinceMs ??= turn.NowMs;
        return new(MemberPhase.Joining, order, "the poolers' readers finish their transactions");
    }

    // The cluster's timelines are recorded first, because the standby gets their WAL from the
    // moment that it connects. Abandoned timelines are removed only once, because an archive could
    // bring their files back at each restart.
    private MemberOrder? RememberTimelines(in Turn turn)
    {
        var (registered, record) = (turn.State.History, turn.Record);
        if (record.Following.SequenceEqual(registered.Timelines) && record.RestartedLsn == 0
            && record.IsCompared(turn.State))
        {
            return null;
        }

        if (_cleanedFor != registered)
        {
            _cleanedFor = registered;
            return new MemberOrder.RemoveAbandoned(
                registered, Math.Max(turn.Server.EndLsn, turn.Server.NeededLsn));
        }

        // Abandoned timelines of which the server has no WAL are forgotten, because one may look
        // just like the timeline that it gets now.
        ulong endLsn = turn.Server.EndLsn;
        return new MemberOrder.Save(record with
        {
            History = [.. record.History.Where(
                t => t.StartLsn < endLsn || registered.Timelines.Contains(t))],
            Following = registered.Timelines,
            RestartedLsn = 0,
            ComparedEpoch = turn.State.Epoch,
        });
    }

    private Move? WaitToReplaceData(in Turn turn)
    {
        var server = turn.Server;
        if (LostCommits.AreOn(turn))
        {
            return new(MemberPhase.LeftAlone) { Note = LostCommits.Note, HasLostCommits = true };
        }

        if (server.IsDelayed)
        {
            return new Move(MemberPhase.LeftAlone)
            {
                Note = "it has diverged, and is not rewound or copied while its replay is delayed "
                    + "or paused",
            };
        }

        if (server.Unarchived < _unarchived.Files || _unarchived.Files == 0)
        {
            _unarchived = (server.Unarchived, turn.NowMs);
        }

        // Commits must not wait for an archive. The files are kept aside, and archived later.
        bool isNeeded = turn.Answer.Status is
        { State: DatabaseState.CommitsWait, Code: ReasonCodes.LacksStandbys or null };
        _neededSinceMs = isNeeded ? _neededSinceMs ?? turn.NowMs : null;
        if (server.Unarchived > 0 && (LacksRoom(turn)
            ? !isNeeded || turn.NowMs - _neededSinceMs < turn.State.FailoverAfterMs + NeededMs
            : !isNeeded && turn.NowMs - _unarchived.SinceMs < ArchiverLimitMs))
        {
            return new Move(MemberPhase.Joining)
            {
                Note = "waiting to be rewound or copied until its WAL is archived",
            };
        }

        if (!turn.Answer.IsPrimaryReady)
        {
            return Busy(null, "it waits for a checkpoint of the primary, to be rewound or copied");
        }

        // A member has no vote while its data is replaced, and without a majority the cluster takes
        // no writes.
        return turn.Answer.MayRestartForRejoin
            ? null
            : Busy(null) with
            {
                Note = "waiting to be rewound or copied until the others form a majority",
                WantsToRejoin = true,
            };
    }
}

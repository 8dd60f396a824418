// The input of a member that takes part (Turn), and the result of one decision about it (Move).
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <param name="State">The replicated state.</param>
/// <param name="Server">The member's own server.</param>
/// <param name="Record">The member's record on disk.</param>
/// <param name="History">The server's timelines, with their origins.</param>
/// <param name="Answer">The leader's last answer, which may be of an earlier state.</param>
/// <param name="ConnInfo">pgraft.replication_conninfo.</param>
/// <param name="NowMs">The member's clock.</param>
internal readonly record struct Turn(
    FailoverState State, ServerState Server, MemberRecord Record, TimelineHistory History,
    DatabaseAnswer Answer, string ConnInfo, long NowMs)
{
    public bool IsPrimary => Server.Role == ServerRole.Primary;

    /// <summary>Whether it gets WAL of the registered timeline from the epoch's primary.</summary>
    public bool IsStreaming => State.Phase == EpochPhase.Running && Record.Epoch == State.Epoch
        && Server is { Role: ServerRole.Standby, IsReceiving: true }
        && Server.RoleEpoch == State.Epoch && Server.RoleUpstream == State.Primary
        && History.Newest.Number == State.History.Newest.Number;

    /// <summary>See <see cref="ServerObservation.RestartedLsn"/>.</summary>
    public ulong RestartedLsn => Record.RestartedLsn != 0
        ? Record.RestartedLsn
        : State.ResumedWithin(Record.ComparedEpoch, History, Server.EndLsn);

    /// <summary>Whether it may have WAL that a primary has lost, and written over.</summary>
    public bool HasForeignWal => RestartedLsn != Record.RestartedLsn;

    /// <summary>See <see cref="FailoverState.HasTakenNumberOf"/>.</summary>
    public bool IsOnTakenNumber => IsTimelineRecorded && State.HasTakenNumberOf(History.Newest);

    /// <summary>See <see cref="MemberReport.MayRegister"/>.</summary>
    public bool NeedsNewTimeline =>
        IsTimelineRecorded && !MemberReport.MayRegister(State, History.Newest, Answer);

    // A timeline that a standby has just reached through the archive has no known origin.
    private bool IsTimelineRecorded => Record.History.Contains(History.Newest);

    /// <summary>Returns the order after which no commit is acknowledged and only standbys of this
    /// epoch connect; null if that is so already.</summary>
    public MemberOrder? CloseGate() => Server.Permit.IsClosed && Server.Permit.Epoch == State.Epoch
        ? null
        : new MemberOrder.SetPermit(new Permit(State.Epoch));
}

/// <param name="Phase">The phase that the member is in.</param>
/// <param name="Order">The next order; null = nothing more in this turn.</param>
/// <param name="Reason">What it waits for, for people; null = nothing worth telling.</param>
/// <param name="IsBusy">Others wait for it, so the next turn is due at once.</param>
internal readonly record struct Move(
    MemberPhase Phase, MemberOrder? Order = null, string? Reason = null, bool IsBusy = false)
{
    /// <summary>Why it takes no part meanwhile.</summary>
    public string? Note { get; init; }

    /// <summary>See <see cref="DatabaseReport.HasLostCommits"/>.</summary>
    public bool HasLostCommits { get; init; }

    /// <summary>See <see cref="Turn.HasForeignWal"/>.</summary>
    public bool HasForeignWal { get; init; }

    /// <summary>It waits for the leader's approval to restart.</summary>
    public bool WantsToRejoin { get; init; }
}

// The rules of the protocol, each of which the search can leave out. One that is kept by the
// product's decisions is left out by telling them something else than what is so; the decisions
// themselves are never changed.
namespace PgRaft.Core.Tests.Failover;

internal enum Rule
{
    None,

    /// <summary>A majority confirms the leader before it grants a permit.</summary>
    ConfirmedLeader,

    /// <summary>A permit counts from the moment of asking.</summary>
    CountedFromAsking,

    /// <summary>A new leader waits for permits that the last one may have granted.</summary>
    PermitsOfOtherLeaders,

    /// <summary>A leader waits for the permits that it has granted.</summary>
    OwnPermits,

    /// <summary>A primary that was appointed meanwhile is registered after their end.</summary>
    RegisteredAfterPermits,

    /// <summary>A member refuses a permit of an older epoch than it knows.</summary>
    NoOldPermit,

    /// <summary>Permits are for the registered timeline.</summary>
    RegisteredTimeline,

    /// <summary>The permit is looked at again before the client is answered.</summary>
    SecondLook,

    /// <summary>So are the positions of the synchronous standbys.</summary>
    StandbyPositions,

    /// <summary>A standby stops its WAL receiver before it reports.</summary>
    StandbyPromise,

    /// <summary>A restart keeps that promise.</summary>
    PromiseOnDisk,

    /// <summary>The old primary gives up its epoch before it reports.</summary>
    PrimaryPromise,

    /// <summary>A report counts in the epoch that it was asked for.</summary>
    ReportsOfThisEpoch,

    /// <summary>The reports cover all commits that may have been answered.</summary>
    Coverage,

    /// <summary>The server with the most WAL is promoted.</summary>
    MostWal,

    /// <summary>Only WAL that agrees with the registered timelines counts.</summary>
    AgreedWal,

    /// <summary>While a quorum changes, the old one counts too.</summary>
    BothQuorums,

    /// <summary>So does that of the last primary when a new one begins.</summary>
    QuorumOfLastPrimary,

    /// <summary>The old quorum counts until the new one has the primary's WAL.</summary>
    CaughtUpQuorum,

    /// <summary>A server compares its WAL before it connects.</summary>
    ComparedWal,

    /// <summary>Nobody joins a primary that is not on its registered timeline.</summary>
    PrimaryOnLine,

    /// <summary>Timelines are compared by number and origin.</summary>
    TimelineOrigin,

    /// <summary>A server takes standbys of its own epoch only.</summary>
    SameEpoch,
}

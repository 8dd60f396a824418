// What a node with a PostgreSQL server is to its cluster. A witness has no server, and runs no
// MemberState.
// Threading: constants. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>The kinds of nodes that have a server.</summary>
public enum MemberKind
{
    /// <summary>A member of Raft. It can confirm commits, and become the primary.</summary>
    Voter,

    /// <summary>A read replica. It takes the steps of a standby, but no state names it as the
    /// primary, and the leader counts none of its reports.</summary>
    Replica,
}

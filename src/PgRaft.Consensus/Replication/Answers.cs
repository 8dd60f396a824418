// What members answer to the replicator's messages.
// Threading: immutable. Failure: none.
namespace PgRaft.Consensus.Replication;

/// <summary>What has become of an append.</summary>
internal enum AppendOutcome
{
    /// <summary>The member has everything up to an index, on disk.</summary>
    Matched,

    /// <summary>Its log does not agree before these entries.</summary>
    Refused,

    /// <summary>It has answered, and what follows an index, which may be 0, cannot be sent now.
    /// </summary>
    Held,
}

/// <summary>A member's answer to an append.</summary>
/// <param name="NodeId">The member.</param>
/// <param name="SentAt">When the message left.</param>
/// <param name="Term">Its term.</param>
/// <param name="Outcome">What it says.</param>
/// <param name="PreviousIndex">The entry before those that it was sent.</param>
/// <param name="Index">What it has, or where its log may agree.</param>
/// <param name="IsFar">Whether the member is so far away that it can be sent more before it has
/// answered.</param>
/// <param name="ElectionTimeoutMs">For how long it now refuses its vote; 0 = not known.</param>
internal readonly record struct AppendAnswer(
    int NodeId, long SentAt, long Term, AppendOutcome Outcome, long PreviousIndex, long Index,
    bool IsFar = false, int ElectionTimeoutMs = 0);

/// <summary>A member's answer to a part of a long append, or of a snapshot.</summary>
/// <param name="NodeId">The member.</param>
/// <param name="SentAt">When that part left.</param>
/// <param name="IsLastNext">Whether the next one, which leaves now, is the last.</param>
/// <param name="ElectionTimeoutMs">For how long it now refuses its vote; 0 = not known.</param>
internal readonly record struct PartAnswer(
    int NodeId, long SentAt, bool IsLastNext, int ElectionTimeoutMs = 0);

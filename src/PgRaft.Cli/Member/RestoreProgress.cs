// What is restored, and how the host was before.
// Threading: immutable. Failure: none.
using System.Text.Json.Serialization;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

/// <summary>What a restore keeps in its journal.</summary>
/// <param name="Recovery">What is restored.</param>
/// <param name="Place">The repository's name, or null if the plan keeps the name that it
/// has.</param>
/// <param name="WasMember">Whether this server was a member. It then keeps its configuration and
/// its certificate.</param>
/// <param name="WasPrimary">Whether this server was the primary of a running cluster. The cluster's
/// present state is then used instead of the backup's.</param>
/// <param name="Lost">The old members, none of which may answer when the new generation
/// begins.</param>
internal sealed record RestoreProgress(
    Recovery Recovery, string? Place, bool WasMember, bool WasPrimary, Endpoint[] Lost)
{
    /// <summary>The restored cluster only reads the repository, and may run beside the one that
    /// writes there.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsSeparate { get; init; }

    /// <summary>A running cluster reads the second repository of its plan.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsFromSecond { get; init; }

    /// <summary>The backup is from before a major upgrade.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsEarlierDatabase { get; init; }

    /// <summary>The timeline of the running primary when the restore was planned.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public uint? PrimaryTimeline { get; init; }
}

/// <param name="Label">The label of the backup.</param>
/// <param name="Timeline">The timeline whose history the recovery follows.</param>
/// <param name="Time">The target time, with its time zone, or null.</param>
/// <param name="Point">The name of the restore point that is the target, or null.</param>
/// <param name="LastSegment">The WAL segment that a recovery without a target must reach, or null
/// if it may end anywhere.</param>
/// <param name="ForkLsn">Where the history leaves that segment's timeline. It is also enough for
/// the recovery to reach this position.</param>
internal sealed record Recovery(
    string Label, uint Timeline, string? Time, string? Point, string? LastSegment, ulong? ForkLsn)
{
    /// <summary>The target time as it was typed, such as "10 minutes ago".</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Typed { get; init; }

    /// <summary>The generation as it was asked for.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? TypedGeneration { get; init; }

    /// <summary>The name of the chosen generation, unless it is the latest.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Generation { get; init; }

    /// <summary>The path of the WAL archive in the repository.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Archive { get; init; }

    /// <summary>The restored server needs a timeline above this one.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public uint? HighestTimeline { get; init; }

    /// <summary>The position of the last record to replay, or 0 for the backup's end. Given a time,
    /// PostgreSQL would continue to the next commit, and so replay a later DROP DATABASE.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public ulong? LastRecord { get; init; }

    /// <summary>That record's time, if it is a commit. PostgreSQL does not note it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public DateTimeOffset? LastCommitAt { get; init; }

    /// <summary>Where the archive had a gap when a recovery to its end was planned.</summary>
    [JsonIgnore]
    public ulong? MissingAt { get; init; }

    /// <summary>Whether the recovery has ended too early. PostgreSQL does not tell: a missing file
    /// ends a recovery just as the end of the archive does.</summary>
    public bool HasGap(ulong endLsn, ulong segmentBytes) =>
        this is { Time: null, Point: null, LastSegment: { } last }
        && endLsn <= Wal.EndOfSegment(last, segmentBytes) - segmentBytes
        && !(endLsn >= ForkLsn);

    public string Text => $"backup {Label}, and the WAL "
        + (Generation is null ? "" : $"of generation {Generation} ")
        + (Time is not null ? $"until {Time}"
            : Point is not null ? $"until the restore point \"{Point}\""
            : "to its end");
}

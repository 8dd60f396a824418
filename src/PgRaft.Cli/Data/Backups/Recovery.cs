// What is to be restored. The journal of a restore keeps it.
// Threading: immutable. Failure: CommandException.
using System.CommandLine;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

/// <summary>What the user has asked to restore. An option that was not given is null.</summary>
internal sealed record RecoveryWish(
    DateTimeOffset? Time, string? Point, string? Label, bool AcceptsGap)
{
    public static readonly RecoveryWish Latest = new(null, null, null, false);

    public static RecoveryWish Of(ParseResult given)
    {
        var now = DateTimeOffset.UtcNow;
        var wish = new RecoveryWish(
            given.GetValue(BackupOptions.ToTime) is { } text
                ? PointInTime.Parse(text, now, TimeZoneInfo.Local)
                : null,
            given.GetValue(BackupOptions.ToPoint), given.GetValue(BackupOptions.Label),
            given.GetValue(BackupOptions.AcceptGap));
        string? problem = wish is { Time: not null, Point: not null }
                ? "a restore goes to a time or to a restore point"
            : wish.Time > now ? $"{PointInTime.TextOf(wish.Time.Value)} has not come yet"
            : wish.Point is "" ? "the restore point has no name"
            : null;
        return problem is null ? wish : throw new CommandException(
            ExitCode.Usage, problem, "Without --to and --to-point, all WAL is restored.");
    }

    public Recovery In(Catalog catalog) => new(
        catalog.Choose(Label, Time).Label, catalog.Timeline,
        Time is { } time ? PointInTime.TextOf(time) : null, Point,
        AcceptsGap ? null : catalog.LastSegment, catalog.ForkAfterLastSegment);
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
    /// <summary>Whether the recovery has ended too early. PostgreSQL does not tell: a missing file
    /// ends a recovery just as the end of the archive does.</summary>
    public bool HasGap(ulong endLsn, ulong segmentBytes) =>
        this is { Time: null, Point: null, LastSegment: { } last }
        && endLsn <= Wal.EndOfSegment(last, segmentBytes) - segmentBytes
        && !(endLsn >= ForkLsn);

    public string Text => $"backup {Label}, and the WAL "
        + (Time is not null ? $"until {Time}"
            : Point is not null ? $"until the restore point \"{Point}\""
            : "to its end");
}

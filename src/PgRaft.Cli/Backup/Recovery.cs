// What is to be restored. The journal of a restore keeps it.
// Threading: immutable. Failure: CommandException.
using System.CommandLine;
using PgRaft.Cli.Host;
using PgRaft.Cli.Input;

namespace PgRaft.Cli.Backup;

/// <summary>As the user has asked for it; null = not given.</summary>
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

/// <param name="Label">Of the backup.</param>
/// <param name="Timeline">Whose history is followed.</param>
/// <param name="Time">The target, with its zone; null = none.</param>
/// <param name="Point">The target's name; null = none.</param>
/// <param name="LastSegment">Without a target the recovery must get there; null = anywhere.</param>
/// <param name="ForkLsn">Or there, where the history leaves that segment's timeline.</param>
internal sealed record Recovery(
    string Label, uint Timeline, string? Time, string? Point, string? LastSegment, ulong? ForkLsn)
{
    /// <summary>A file that is missing ends a recovery just as the end of the archive does.
    /// </summary>
    public bool HasGap(ulong endLsn, ulong segmentBytes) =>
        this is { Time: null, Point: null, LastSegment: { } last }
        && endLsn <= Wal.EndOfSegment(last, segmentBytes) - segmentBytes
        && !(endLsn >= ForkLsn);

    public string Text => $"backup {Label}, and the WAL "
        + (Time is not null ? $"until {Time}"
            : Point is not null ? $"until the restore point \"{Point}\""
            : "to its end");
}

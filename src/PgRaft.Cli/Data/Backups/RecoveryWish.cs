// What the user wants restored, and which backup that needs.
// Threading: immutable. Failure: CommandException.
using System.CommandLine;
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

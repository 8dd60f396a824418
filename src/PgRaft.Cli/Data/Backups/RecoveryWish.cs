// What the user wants restored, and which backup that needs.
// Threading: immutable. Failure: CommandException.
using System.CommandLine;
using System.Globalization;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

/// <summary>What the user has asked to restore. An option that was not given is null.</summary>
internal sealed record RecoveryWish(
    DateTimeOffset? Time, string? Point, string? Label, bool AcceptsGap)
{
    public static readonly RecoveryWish Latest = new(null, null, null, false);

    /// <summary>See <see cref="Recovery.Typed"/>.</summary>
    public string? Typed { get; init; }

    public static RecoveryWish Of(ParseResult given)
    {
        var now = DateTimeOffset.UtcNow;
        var wish = new RecoveryWish(
            given.GetValue(BackupOptions.ToTime) is { } text
                ? PointInTime.Parse(text, now, TimeZoneInfo.Local)
                : null,
            given.GetValue(BackupOptions.ToPoint), given.GetValue(BackupOptions.Label),
            given.GetValue(BackupOptions.AcceptGap))
        {
            Typed = given.GetValue(BackupOptions.ToTime),
        };
        string? problem = wish is { Time: not null, Point: not null }
                ? "a restore goes to a time or to a restore point"
            : wish.Time > now ? $"{PointInTime.TextOf(wish.Time.Value)} has not come yet"
            : wish.Point is "" ? "the restore point has no name"
            : null;
        return problem is null ? wish : throw new CommandException(
            ExitCode.Usage, problem, "Without --to and --to-point, all WAL is restored.");
    }

    /// <summary>In a command that is run again, "10 minutes ago" means the time that was confirmed.
    /// A later one might be after the accident.</summary>
    public RecoveryWish AsConfirmed(Recovery begun) => Typed is not null && Typed == begun.Typed
        ? this with { Time = DateTimeOffset.Parse(begun.Time!, CultureInfo.InvariantCulture) }
        : this;

    /// <summary>Refuses any other target than that of a restore which can only be finished.
    /// </summary>
    public void RequireSame(Recovery begun)
    {
        var time = begun.Time is null
            ? (DateTimeOffset?)null
            : DateTimeOffset.Parse(begun.Time, CultureInfo.InvariantCulture);
        if ((AsConfirmed(begun).Time ?? time, Point ?? begun.Point, Label ?? begun.Label)
            != (time, begun.Point, begun.Label))
        {
            throw new CommandException(
                ExitCode.Refused, $"a restore has not finished, of {begun.Text}",
                "It has come too far for another target. Finish it with \"pgraft restore\" without "
                    + "a target first.");
        }
    }

    public Recovery In(Catalog catalog) => new(
        catalog.Choose(Label, Time).Label, catalog.Timeline,
        Time is { } time ? PointInTime.TextOf(time) : null, Point,
        AcceptsGap ? null : catalog.LastSegment, catalog.ForkAfterLastSegment)
    {
        Typed = Typed,
    };
}

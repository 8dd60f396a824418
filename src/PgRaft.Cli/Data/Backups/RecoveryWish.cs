// What the user wants restored, and which backup that needs.
// Threading: immutable. Failure: CommandException.
using System.CommandLine;
using System.Globalization;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

/// <summary>What the user has asked to restore. An option that was not given is null.</summary>
internal sealed record RecoveryWish(
    DateTimeOffset? Time, string? Point, string? Label, bool AcceptsGap)
{
    public static readonly RecoveryWish Latest = new(null, null, null, false);

    // This covers the usual archive_timeout, and the heartbeat after it.
    private static readonly TimeSpan ArchiveDelay = TimeSpan.FromMinutes(2);

    /// <summary>See <see cref="Recovery.Typed"/>.</summary>
    public string? Typed { get; init; }

    /// <summary>The name of a history, or <see cref="Histories.Previous"/>.</summary>
    public string? Generation { get; init; }

    /// <summary>False if the latest data is wanted.</summary>
    public bool HasTarget => this is not { Time: null, Point: null, Generation: null };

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
            Generation = given.GetValue(BackupOptions.OfGeneration)?.Trim().ToLowerInvariant()
                ?? (given.GetValue(BackupOptions.TakeBack) ? Histories.Previous : null),
        };
        string? problem = wish is { Time: not null, Point: not null }
                ? "a restore goes to a time or to a restore point"
            : wish.Time > now ? $"{PointInTime.TextOf(wish.Time.Value)} has not come yet"
            : wish.Point is "" ? "the restore point has no name"
            : given.GetValue(BackupOptions.TakeBack) && wish.Generation != Histories.Previous
                ? "--back chooses the generation itself"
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
            != (time, begun.Point, begun.Label)
            || (Generation ?? begun.TypedGeneration) != begun.TypedGeneration)
        {
            throw new CommandException(
                ExitCode.Refused, $"a restore has not finished, of {begun.Text}",
                "It has come too far for another target. Finish it with \"pgraft restore\" without "
                    + "a target first.");
        }
    }

    /// <summary>Returns what is to be restored, and the catalog of its database and history.
    /// </summary>
    public (Catalog Catalog, Recovery Recovery) In(PgBackRest tool, Output output)
    {
        (Catalog Catalog, Recovery Recovery)? Choose(Histories histories)
        {
            if (Time is not { } time || AcceptsGap || !histories.Awaits(time, ArchiveDelay))
            {
                return histories.Choose(this);
            }

            output.Progress("Waiting", "up to two minutes for " + (histories.Missing is { } name
                ? $"the segment {name}, which is missing before later ones"
                : "the WAL of that time"));
            return null;
        }

        for (var rest = TimeSpan.FromSeconds(2); ; Wait.Pause(rest))
        {
            if (Histories.Ask(Histories.Read(tool, output), output, Choose) is { } chosen)
            {
                // This is no refusal, because a running primary archives its files in any order.
                if (chosen.Recovery.MissingAt is { } lsn && !AcceptsGap)
                {
                    output.Step(
                        "Warning",
                        $"the archive lacks WAL at {Wal.Format(lsn)}. Unless that still arrives, "
                            + "the restore fails there, and needs --accept-loss");
                }

                return chosen;
            }
        }
    }
}

// All histories of a repository, and which of them a restore means. A time means the history that
// served clients then. Where two did, or two could be the latest, the user has to name one.
// Threading: one thread. Failure: CommandException, before anything is fetched for the restore.
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

/// <param name="all">The oldest database's come first, and the highest timeline last.</param>
internal sealed class Histories(History[] all)
{
    /// <summary>This name stands for the generation that served before the latest one.</summary>
    public const string Previous = "previous";

    private const string SeeList = "See \"pgraft backup list\".";

    public History[] All => all;

    /// <summary>Answers a question about the histories of some databases.</summary>
    public static T Ask<T>(ArchivedWal[] archives, Output output, Func<Histories, T> question)
    {
        // Each repetition has one segment less, so they come to an end.
        while (true)
        {
            try
            {
                return question(new([.. archives.SelectMany(History.AllOf)]));
            }
            catch (DamagedWalException e)
            {
                output.Step("Warning", e.Message);
            }
        }
    }

    public static ArchivedWal[] Read(PgBackRest tool, Output output) =>
    [
        .. Catalog.ReadAll(tool).Where(catalog => catalog.IsCurrent || catalog.Backups is [_, ..])
            .Reverse().Select(catalog => ArchivedWal.Read(tool, catalog, output)),
    ];

    /// <summary>Whether the WAL for a time is probably on its way to the repository.</summary>
    public bool Awaits(DateTimeOffset time, TimeSpan delay) => DateTimeOffset.UtcNow < time + delay
        && all.Any(history => history.Catalog.Usable.Any(backup => backup.RestorableFrom <= time))
        && !all.Any(history => history.Ranges.Any(range => range.Until >= time));

    /// <summary>The segment that keeps the latest history from reaching further, if any.</summary>
    public string? Missing =>
        all is [.., { Ranges: [.., var range] } latest] ? latest.MissingAfter(range.Run) : null;

    public (Catalog Catalog, Recovery Recovery) Choose(RecoveryWish wish)
    {
        var named = Named(wish.Generation);
        var (history, range) = wish.Time is { } moment
            ? At(named, moment, wish.AcceptsGap)
            : (LatestOf(wish.Generation is null ? Current : named), null);
        if (wish.Time is not null)
        {
            RequireOnly(history, named, wish.Time.Value);
        }

        var catalog = history.Catalog;
        var backup = (range is null ? catalog : history.Within(range.Run))
            .Choose(wish.Label, wish.Time);
        var (run, hasGap) = history.After(backup);

        // A recovery that follows a later timeline must be stopped at this history's end.
        bool endsEarly = wish is { Time: null, Point: null } && history.Followed != history.Last;
        if (endsEarly && hasGap && !wish.AcceptsGap)
        {
            throw new CommandException(
                ExitCode.Failed, $"WAL is missing at {Wal.Format(run.End)}, and later commits too",
                "If it cannot be found, restore with --accept-loss.");
        }

        bool isStopped = wish.Time is not null || endsEarly;
        var last = isStopped ? history.FindLast(run, wish.Time ?? DateTimeOffset.MaxValue) : null;
        return (catalog, new(
            backup.Label, history.Followed, wish.Time is { } time ? PointInTime.TextOf(time) : null,
            wish.Point, wish.AcceptsGap || endsEarly ? null : catalog.LastSegment,
            catalog.ForkAfterLastSegment)
        {
            Typed = wish.Typed,
            TypedGeneration = wish.Generation,
            Generation = history == all[^1] ? null : history.Name,
            MissingAt = hasGap && wish is { Time: null, Point: null } ? run.End : null,
            Archive = catalog.Archive,
            HighestTimeline = history.HighestTimeline,
            LastRecord = isStopped ? last?.Lsn ?? 0 : null,
            LastCommitAt = last is { IsCommit: true } ? last.Time : null,
        });
    }

    private History[] Current => Array.FindAll(all, history => history.Catalog.IsCurrent);

    private static (History, RestorableRange?) At(
        History[] named, DateTimeOffset time, bool acceptsGap)
    {
        (History History, RestorableRange Range)[] ranges =
            [.. named.SelectMany(history => history.Ranges, (history, range) => (history, range))];
        var fitting = Array.FindAll(ranges, r => r.Range.From <= time && time <= r.Range.Until);
        if (fitting is [.., var newest])
        {
            return newest;
        }

        var before = ranges.Where(r => r.Range.Until < time).OrderBy(r => r.Range.Until).ToArray();
        var after = ranges.Where(r => r.Range.From > time).Min(r => (DateTimeOffset?)r.Range.From);
        if (before is not [.., var last])
        {
            if (after is not null)
            {
                throw new CommandException(
                    ExitCode.Refused,
                    $"the backups go back only to {PointInTime.TextOf(after.Value)}", SeeList);
            }

            // This refuses if there is no backup yet at that time.
            _ = (named.LastOrDefault() ?? throw NoBackup()).Catalog.Choose(null, time);
            throw new CommandException(
                ExitCode.Failed, "the archived WAL ends before that target", SeeList);
        }

        string until = PointInTime.TextOf(last.Range.Until);
        return acceptsGap ? last : throw new CommandException(
            after is null ? ExitCode.Failed : ExitCode.Refused,
            after is null
                ? $"the archived WAL ends before that target, at {until}"
                : $"the repository has a gap from {until} to {PointInTime.TextOf(after.Value)}",
            (last.History.MissingAfter(last.Range.Run) is { } name
                ? $"The segment {name} is missing. If a second repository has it, name that with "
                    + "--repo."
                : "What clients saw at that time is not known.")
            + $" --accept-loss takes the data of {until}. {SeeList}");
    }

    private static History LatestOf(History[] named)
    {
        var highest = named.LastOrDefault() ?? throw NoBackup();
        History[] rivals = [.. named.Where(highest.IsRivalOf), highest];
        return Array.Find(rivals, one => rivals.Except([one]).All(one.HasOutlived))
            ?? throw Ambiguous("at the same time", rivals);
    }

    // A rival counts also where the repository lacks its data, because the user may mean that.
    private static void RequireOnly(History chosen, History[] named, DateTimeOffset time)
    {
        var others = Array.FindAll(named, other => other != chosen
            && (other.Ranges.Any(range => range.From <= time && time <= range.Until)
                ? !other.IsSameAs(chosen, time)
                : other.IsRivalOf(chosen) && other.Began <= time
                    && !(other.Ended < time && chosen.HasOutlived(other))));
        if (others is not [])
        {
            throw Ambiguous($"around {PointInTime.TextOf(time)}", [.. others, chosen]);
        }
    }

    private static CommandException NoBackup() =>
        new(ExitCode.Refused, "the repository has no backup to restore", SeeList);

    private static CommandException Ambiguous(string when, History[] histories) => new(
        ExitCode.Refused, $"{histories.Length} clusters wrote to this repository {when}",
        "Name the one whose data you want with --generation.",
        string.Join('\n', histories.Select(history =>
            (histories.Count(each => each.Name == history.Name) > 1
                ? history.TimelineName : history.Name)
            + (history.Ended is { } ended ? $": until {TextTable.Time(ended)}" : "")
            + (history.Catalog.Usable.LastOrDefault(history.HasMade) is { Origin: { } origin }
                ? $", on {string.Join(", ", origin.Members.Select(m => m.Host).Distinct())}"
                : ""))));

    private History[] Named(string? name)
    {
        var named = name switch
        {
            null => all,
            Previous => BeforeLatest(),
            _ => Array.FindAll(all, history => history.TimelineName == name
                || history.Generations.Any(each => each.Text == name)),
        };
        return named is [] && name is not null
            ? throw new CommandException(
                ExitCode.Refused,
                name == Previous
                    ? "the repository has no earlier generation"
                    : $"the repository has no generation \"{name}\"",
                SeeList)
            : named;
    }

    // Timelines that lead to the latest with all their WAL are no other generation, unless they are
    // known to be.
    private History[] BeforeLatest()
    {
        var latest = LatestOf(Current);
        var own = Current.LastOrDefault(history => history.Generations is [_, ..]
            && (history == latest || !history.GoesBeyond(latest)))?.Generations ?? [];
        return
        [
            .. all.Where(history => history != latest && history.HasWal
                    && !history.Generations.Intersect(own).Any()
                    && (history.Generations is [_, ..] || !history.Catalog.IsCurrent
                        || history.GoesBeyond(latest)))
                .OrderBy(history => history.Ended).TakeLast(1),
        ];
    }
}

// The times of day at which backups begin, as cron writes them.
//
// Nothing waits for such a time. A backup is due when one has passed since the last backup, so a
// new primary neither repeats nor forgets it, and all times that were missed cause one backup. The
// time zone is stored, because the hosts may have different ones.
// Threading: immutable. Failure: CommandException.
using System.Text.RegularExpressions;
using Cronos;

namespace PgRaft.Cli.Data;

/// <param name="Cron">Cron's five fields, or a word such as @daily.</param>
/// <param name="Zone">A name such as Europe/Berlin.</param>
internal sealed partial record BackupSchedule(string Cron, string Zone)
{
    // The calendar repeats after 28 years. The count is that of the minutes of more than one.
    private const int CycleYears = 28;
    private const int MostTimes = 600_000;

    /// <param name="text">Cron's fields, or a time of day such as 2:30.</param>
    /// <param name="zone">The time zone, or null for this host's.</param>
    public static BackupSchedule Parse(string text, string? zone)
    {
        string cron = TimeOfDay().Replace(Spaces().Replace(text.Trim(), " "), "$2 $1 * * *");
        var schedule = new BackupSchedule(cron, zone?.Trim() ?? TimeZoneInfo.Local.Id);
        schedule.RequireZone();
        string problem = "No day matches it.";
        try
        {
            if (schedule.After(DateTimeOffset.UtcNow) is not null)
            {
                return schedule;
            }
        }
        catch (Exception e) when (e is FormatException or ArgumentException or MissingSeedException)
        {
            problem = e.Message;
        }

        throw new CommandException(
            ExitCode.Usage, $"\"{text}\" is not a schedule",
            "Give a time such as 02:30, or cron's five fields in quotes, such as '30 2 * * 1-5'.",
            problem);
    }

    public void RequireZone() => _ = FindZone() ?? throw new CommandException(
        ExitCode.Usage, $"this host does not know the time zone \"{Zone}\"",
        "Give --time-zone a name such as Europe/Berlin or UTC, and install the package tzdata.");

    /// <summary>Returns the first time after the given one, or null if this host does not know the
    /// zone.</summary>
    public DateTimeOffset? After(DateTimeOffset time) => FindZone() is { } zone
        ? Expressions().Min(each => each.GetNextOccurrence(time, zone))
        : null;

    /// <summary>The longest time from one backup to the next, apart from changes of the
    /// clocks.</summary>
    public TimeSpan LongestPause()
    {
        var expressions = Expressions();
        DateTime Next(DateTime time) => expressions.Min(e => e.GetNextOccurrence(time))!.Value;

        var (at, longest) = (Next(DateTime.UnixEpoch), TimeSpan.Zero);
        var end = at.AddYears(CycleYears);
        for (int times = 0; times < MostTimes && at < end; times++)
        {
            var next = Next(at);
            (at, longest) = (next, next - at > longest ? next - at : longest);
        }

        return longest;
    }

    [GeneratedRegex("^([0-9]{1,2}):([0-9]{2})$")]
    private static partial Regex TimeOfDay();

    [GeneratedRegex(@"\s+")]
    private static partial Regex Spaces();

    // "localtime" is a link to each host's own zone.
    private TimeZoneInfo? FindZone() =>
        Zone != "localtime" && TimeZoneInfo.TryFindSystemTimeZoneById(Zone, out var zone)
            ? zone
            : null;

    // If a day of the month and a day of the week are both given, cron runs on either, but the
    // library only on a day that is both.
    private CronExpression[] Expressions() => Cron.Split(' ')
        is [var minute, var hour, [not ('*' or '?'), ..] day, var month, [not ('*' or '?'), ..] w]
        ? [
            CronExpression.Parse($"{minute} {hour} {day} {month} *"),
            CronExpression.Parse($"{minute} {hour} * {month} {w}"),
        ]
        : [CronExpression.Parse(Cron)];
}

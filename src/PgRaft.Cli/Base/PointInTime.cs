// A moment as people type it: 2026-03-01 14:05, with or without seconds and a zone; 14:05;
// yesterday 18:00; 10 minutes ago. Whatever could mean two moments is refused: 03/01/2026, a zone
// such as CST unless it is this host's, and the hour that occurs twice when the clocks go
// back.
// Threading: pure. Failure: CommandException.
using System.Globalization;
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Base;

internal static partial class PointInTime
{
    private const int MostOffsetHours = 14;

    /// <param name="text">The text as it was typed.</param>
    /// <param name="now">The present time.</param>
    /// <param name="zone">It applies if the text names no zone.</param>
    public static DateTimeOffset Parse(string text, DateTimeOffset now, TimeZoneInfo zone)
    {
        string plain = Blanks().Replace(text.ToLowerInvariant(), " ").Trim(' ', '\'', '"');
        if (plain.EndsWith(" ago", StringComparison.Ordinal))
        {
            return TimeZoneInfo.ConvertTime(now - Duration.Parse(plain[..^" ago".Length]), zone);
        }

        // PostgreSQL's log names the zone by its abbreviation.
        string name = plain.Split(' ')[^1];
        bool Is(string own) => name.All(char.IsAsciiLetter) && name is not ("utc" or "gmt")
            && name.Equals(own, StringComparison.OrdinalIgnoreCase);
        bool? isSummer = Is(zone.StandardName) ? false : Is(zone.DaylightName) ? true : null;
        plain = isSummer is null ? plain : plain[..^name.Length].TrimEnd();

        var parts = Parts().Match(plain).Groups;
        var offset = OffsetOf(parts);
        var today = (offset is { } given ? now.UtcDateTime + given
            : TimeZoneInfo.ConvertTime(now, zone).DateTime).Date;
        string day = parts["day"].Value switch
        {
            "" or "today" => $"{today:yyyy-MM-dd}",
            "yesterday" => $"{today.AddDays(-1):yyyy-MM-dd}",
            var date => date,
        };
        if (!parts[0].Success || offset?.Duration().TotalHours > MostOffsetHours
            || !DateTime.TryParseExact(
                $"{day} {parts["time"].Value.Replace(',', '.')}",
                ["yyyy-M-d H:mm", "yyyy-M-d H:mm:ss.FFFFFF"], CultureInfo.InvariantCulture,
                DateTimeStyles.None, out var time))
        {
            throw new CommandException(
                ExitCode.Usage, $"\"{text}\" is not a point in time",
                "Write it as '2026-03-01 14:05', '2026-03-01 14:05:30+01', 'yesterday 18:00' or "
                    + "'10 minutes ago'. A zone is UTC, a number, or this host's.");
        }

        if (isSummer is not null)
        {
            offset = (zone.IsAmbiguousTime(time)
                    ? zone.GetAmbiguousTimeOffsets(time) : [zone.GetUtcOffset(time)])
                .Where(each => zone.IsDaylightSavingTime(new DateTimeOffset(time, each)) == isSummer
                    && each == (offset ?? each))
                .Max(each => (TimeSpan?)each) ?? throw new CommandException(
                    ExitCode.Usage, $"\"{text}\" is not this host's zone on that day",
                    "Write the zone as a number, such as +01.");
        }

        return offset is null && (zone.IsAmbiguousTime(time) || zone.IsInvalidTime(time))
            ? throw new CommandException(
                ExitCode.Usage, $"\"{text}\" falls into a change of daylight saving time",
                "Add the zone as a number, such as +01.")
            : new(time, offset ?? zone.GetUtcOffset(time));
    }

    /// <summary>Formats the time with its zone, in a form that PostgreSQL accepts too.</summary>
    public static string TextOf(DateTimeOffset time) => $"{time:yyyy-MM-dd HH:mm:ss.FFFFFFzzz}";

    private static TimeSpan? OffsetOf(GroupCollection parts)
    {
        int Number(string name) =>
            int.Parse($"0{parts[name].Value}", CultureInfo.InvariantCulture);

        return !parts["zone"].Success ? null
            : new TimeSpan(Number("hours"), Number("minutes"), 0)
                * (parts["zone"].Value[0] == '-' ? -1 : 1);
    }

    [GeneratedRegex(@"\s+")]
    private static partial Regex Blanks();

    [GeneratedRegex(
        @"^(?:(?<day>today|yesterday|2[0-9]{3}-[0-9]+-[0-9]+)[ t])?"
        + "(?<time>[0-9]+:[0-9]+(?::[0-9]+(?:[.,][0-9]{1,6})?)?)[0-9]{0,3}"
        + @"(?: ?(?<zone>z|utc|gmt|[+-](?<hours>[0-9]{1,2})(?::?(?<minutes>[0-5][0-9]))?))?\z")]
    private static partial Regex Parts();
}

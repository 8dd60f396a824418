// Times as people type them: 90s, 10 min, 1h30m, 1.5 hours. A number alone is refused, because
// "3000" is milliseconds to some and seconds to others.
// Threading: pure. Failure: CommandException.
using System.Globalization;
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Base;

internal static partial class Duration
{
    private const double Day = 86_400;

    public static TimeSpan Parse(string text) =>
        SecondsIn(text, _ => double.NaN) is >= 0.001 and <= 365 * Day and var seconds
            ? TimeSpan.FromSeconds(seconds)
            : throw new CommandException(
                ExitCode.Usage, $"\"{text}\" is not a time between 1 ms and 365 days",
                "Give a number with its unit, such as 90s, 10m, 1h30m or 2d.");

    /// <summary>Returns 0 or NaN if the text is no time.</summary>
    /// <param name="text">What the user has typed.</param>
    /// <param name="daysOf">The length of a unit above a week, or NaN if it is none.</param>
    public static double SecondsIn(string text, Func<string, double> daysOf)
    {
        var parts = Parts().Match(text.ToLowerInvariant());
        return parts.Groups[1].Captures.Zip(
            parts.Groups[2].Captures,
            (number, unit) => (SecondsOf(unit.Value) ?? (daysOf(unit.Value) * Day))
                * double.Parse(number.Value.Replace(',', '.'), CultureInfo.InvariantCulture)).Sum();
    }

    /// <summary>Formats the time as a value of PostgreSQL's type interval.</summary>
    public static string ToSql(TimeSpan time) => $"{time.TotalSeconds:0.###} seconds";

    private static double? SecondsOf(string unit) => unit switch
    {
        "ms" or "msec" or "millisecond" or "milliseconds" => 0.001,
        "s" or "sec" or "secs" or "second" or "seconds" => 1,
        "m" or "min" or "mins" or "minute" or "minutes" => 60,
        "h" or "hr" or "hrs" or "hour" or "hours" => 3600,
        "d" or "day" or "days" => Day,
        "w" or "wk" or "wks" or "week" or "weeks" => 7 * Day,
        _ => null,
    };

    // Three digits after a comma are refused, because the comma may separate thousands.
    [GeneratedRegex(@"^\s*(?:([0-9]+(?:\.[0-9]+|,[0-9]{1,2})?)\s*([a-z]+)\s*)+$")]
    private static partial Regex Parts();
}

// The times of the backups' plan, which may be months or years. Other backup tools write months as
// "m" or "M", and pgraft's other options write minutes so. Where both are plausible, it is refused.
// Threading: pure. Failure: CommandException.
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Data;

internal static partial class BackupPeriod
{
    private const int MostDays = 36_600;

    /// <summary>A retention is a promise, so its months and years are the longest ones.</summary>
    public static int KeepDays(string text) =>
        Parse("--keep", text, mayBeMinutes: false, (31, 366)).TotalDays is >= 1 and var days
            ? (int)Math.Ceiling(days)
            : throw new CommandException(
                ExitCode.Usage, $"--keep \"{text}\" is less than a day",
                "Backups are kept for whole days. Give a time such as 14d or 6months.");

    /// <summary>Returns the time between two backups as an interval of SQL.</summary>
    public static string Every(string text) =>
        Duration.ToSql(Parse("--every", text, mayBeMinutes: true, (30, 365)));

    /// <summary>Returns the time between two tests as an interval of SQL, or null for
    /// "never".</summary>
    public static string? VerifyEvery(string text) => IsNone(text)
        ? null
        : Duration.ToSql(Parse("--verify-every", text, mayBeMinutes: false, (30, 365)));

    /// <summary>Writes the unit out, so that the user sees how a time was understood.</summary>
    public static string TextOf(double seconds)
    {
        var (count, unit) = seconds % 86_400 == 0 ? (seconds / 86_400, "day")
            : seconds % 3600 == 0 ? (seconds / 3600, "hour")
            : seconds % 60 == 0 ? (seconds / 60, "minute")
            : (seconds, "second");
        return count == 1 ? $"1 {unit}" : $"{count} {unit}s";
    }

    public static bool IsNone(string? text) =>
        text?.Trim().ToLowerInvariant() is "none" or "never" or "off";

    private static TimeSpan Parse(
        string option, string text, bool mayBeMinutes, (int Month, int Year) days)
    {
        double seconds = Duration.SecondsIn(
            text.Trim().ToLowerInvariant() switch
            {
                "hourly" => "1h",
                "daily" => "1d",
                "weekly" => "1w",
                "monthly" => "1mo",
                "yearly" => "1y",
                _ => text,
            },
            unit => unit switch
            {
                "mo" or "mos" or "mon" or "mons" or "mth" or "mths" or "month" or "months" =>
                    days.Month,
                "y" or "yr" or "yrs" or "year" or "years" => days.Year,
                _ => double.NaN,
            });
        if (seconds is not (>= 0.001 and <= MostDays * 86_400.0))
        {
            throw new CommandException(
                ExitCode.Usage, $"{option} \"{text}\" is not a time of up to 100 years",
                "Give a number with its unit, such as 36h, 14d, 8w, 6months or 1y.");
        }

        return LoneM().Match(text) is { Success: true } m
            && !(mayBeMinutes && m.Value == "m" && seconds < 365 * 86_400)
            ? throw new CommandException(
                ExitCode.Usage, $"{option} \"{text}\" could mean months or minutes",
                "Write the unit out, as in 6months.")
            : TimeSpan.FromSeconds(seconds);
    }

    // After hours, the letter can only mean minutes.
    [GeneratedRegex(@"(?<![0-9\s]h.*)(?<![a-z])m(?![a-z])", RegexOptions.IgnoreCase)]
    private static partial Regex LoneM();
}

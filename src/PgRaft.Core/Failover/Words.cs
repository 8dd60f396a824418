// Numbers and lists as they stand in sentences for operators.
// Threading: pure. Failure: none.
using System.Globalization;
using System.Text;

namespace PgRaft.Core.Failover;

/// <summary>Parts of sentences.</summary>
public static class Words
{
    /// <summary>As in "1.5 s" or "50 min".</summary>
    public static string Duration(long milliseconds) => milliseconds < 120_000
        ? string.Create(CultureInfo.InvariantCulture, $"{milliseconds / 1000.0:0.##} s")
        : string.Create(CultureInfo.InvariantCulture, $"{milliseconds / 60_000.0:0.#} min");

    /// <summary>A Unix time in milliseconds.</summary>
    public static string Time(long unixMs) => DateTimeOffset
        .FromUnixTimeMilliseconds(Math.Clamp(unixMs, 0, FailoverState.PausedIndefinitely))
        .ToString("yyyy-MM-dd HH:mm:ss 'UTC'", CultureInfo.InvariantCulture);

    /// <summary>As in "1 standby" or "2 standbys".</summary>
    public static string Count(int number, string noun) =>
        string.Create(CultureInfo.InvariantCulture, $"{number} {noun}{(number == 1 ? "" : "s")}");

    /// <summary>As in "A, B or C".</summary>
    public static string AnyOf<T>(IReadOnlyList<T> all) => all.Count < 2
        ? string.Concat(all)
        : $"{string.Join(", ", all.SkipLast(1))} or {all[^1]}";

    /// <summary>Without control characters, and cut to so many bytes of UTF-8.</summary>
    public static string OneLine(string text, int mostBytes)
    {
        var line = new StringBuilder();
        foreach (var rune in text.EnumerateRunes())
        {
            if ((mostBytes -= rune.Utf8SequenceLength) < 0)
            {
                break;
            }

            line.Append(Rune.IsControl(rune) ? " " : rune.ToString());
        }

        return line.ToString();
    }
}

// Rows of JSON as columns for people. No line is wrapped, so that grep and awk work on them.
// Threading: pure. Failure: none.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Base;

internal static class TextTable
{
    /// <summary>A column without any value is left out.</summary>
    public static string Of(
        JsonArray rows, params (string Title, Func<JsonNode, object?> Value)[] columns)
    {
        string[][] shown =
        [
            .. columns
                .Select(c => rows.Select(r => $"{c.Value(r!)}".Replace('\n', ' ')).Prepend(c.Title))
                .Where(cells => cells.Skip(1).Any(cell => cell.Length > 0))
                .Select(cells => Padded([.. cells])),
        ];
        return string.Join('\n', Enumerable.Range(0, rows.Count + 1)
            .Select(line => string.Join("  ", shown.Select(cells => cells[line])).TrimEnd()));
    }

    /// <summary>Wraps a text into indented lines of at most this width. Each line begins with a
    /// line break.</summary>
    public static string Indented(string text, int width)
    {
        const string Indent = "   ";
        List<string> lines = [];
        foreach (string word in text.Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries))
        {
            if (lines.Count == 0 || lines[^1].Length + 1 + word.Length > width)
            {
                lines.Add(Indent);
            }

            lines[^1] += $" {word}";
        }

        return string.Concat(lines.Select(line => $"\n{line}"));
    }

    public static string Size(long bytes) => bytes switch
    {
        < 1L << 10 => $"{bytes} B",
        < 1L << 20 => $"{bytes >> 10} kB",
        < 10L << 30 => $"{bytes >> 20} MB",
        _ => $"{bytes >> 30} GB",
    };

    public static string Time(JsonNode? time) => Time(time?.GetValue<DateTimeOffset>());

    public static string Time(DateTimeOffset? time) =>
        $"{time?.UtcDateTime:yyyy-MM-dd HH:mm:ss} UTC";

    public static string Time(DateTimeOffset time) => Time((DateTimeOffset?)time);

    private static string[] Padded(string[] cells)
    {
        int width = cells.Max(cell => cell.Length);
        return [.. cells.Select(cell => cell.PadRight(width))];
    }
}

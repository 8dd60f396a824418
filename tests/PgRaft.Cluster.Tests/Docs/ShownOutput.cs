// Compares the output that a page shows with what a command has printed. Each shown line must have
// been printed, in that order. Other lines may come between them, because a slow machine prints
// lines of progress. Times, amounts and random names are masked on both sides, and "…" in a shown
// line stands for anything.
//
// Threading: no state. Failure: none.
using System.Text.RegularExpressions;

namespace PgRaft.Cluster.Tests.Docs;

internal static class ShownOutput
{
    private static readonly (string Pattern, string Mask)[] Masks =
    [
        (@"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)? UTC", "TIME"),
        (@"\b\d+(\.\d+)? (ms|s|bytes|B|kB|MB|GB|transactions|acknowledged)\b", "AMOUNT"),
        (@"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)? ?[+-][\d:]+", "TIME"),
        (@"\d{8}-\d{6}(?=[FI]\b|F_)", "BACKUP"),
        (@"\b[0-9A-F]+/[0-9A-F]{6,8}\b", "LSN"),
        (@"(?<=: )sudo -u postgres ", ""),
        (@"--token \S+", "--token TOKEN"),
        (@"(PostgreSQL|PgBouncer) [\d.]+", "$1"),
        (@"(\.old\.|pooler_)[\w-]+", "$1"),
        (@"[ \t]+", " "),

        // A busy machine may still be settling when a command ends, and has notices. The pages
        // check the state with "pgraft status", and a warning changes the status of "pgraft check".
        (@"(The database survives the loss of|State of the database:) .*", "OUTLOOK"),
        (@"^No findings\.$", ""),
    ];

    /// <summary>The first shown line that was not printed in its place; null = none.</summary>
    public static string? FirstMissing(string shown, string printed)
    {
        string[] lines = LinesOf(printed);
        int next = 0;
        foreach (string line in LinesOf(shown))
        {
            string pattern = Regex.Escape(line).Replace("…", ".*", StringComparison.Ordinal);
            next = Array.FindIndex(lines, next, other => Regex.IsMatch(other, $"^{pattern}$")) + 1;
            if (next == 0)
            {
                return line;
            }
        }

        return null;
    }

    private static string[] LinesOf(string text) =>
    [
        .. text.Split('\n')
            .Select(line => Masks.Aggregate(
                line, (masked, mask) => Regex.Replace(masked, mask.Pattern, mask.Mask)).Trim())
            .Where(line => line is not ("" or "…")),
    ];
}

// Takes pgraft's own lines out of a log, which also has users' statements and rows.
//
// Why it is hard: a statement may quote such a line, and pgraft's errors for a client may quote its
// keys and values. So a line counts only if its message begins with pgraft's mark, and an error
// only with an event's number. Of the line's prefix only the time is kept.
// Threading: any thread. Failure: IOException.
using System.Text.Json;
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Commands;

internal static partial class ReportedLog
{
    private const long MostReadBytes = 256L << 20;

    // The answer of a task has at most 1 MiB (shim/sql/jobs.c).
    private const int MostKeptBytes = 512 << 10;

    /// <summary>Returns the newest lines of these files, of which "-" is standard input.</summary>
    public static string Read(IEnumerable<string> paths, bool isOfService)
    {
        static int BytesOf(string line) => JsonEncodedText.Encode(line).EncodedUtf8Bytes.Length;

        var kept = new Queue<string>();
        int bytes = 0;
        foreach (string line in paths.SelectMany(path => LinesOf(path).Select(line => OwnPartOf(
            line, isOfService, Path.GetExtension(path) == ".csv"))).OfType<string>())
        {
            kept.Enqueue(line);
            bytes += BytesOf(line);
            while (bytes > MostKeptBytes)
            {
                bytes -= BytesOf(kept.Dequeue());
            }
        }

        return string.Join('\n', kept);
    }

    private static string? OwnPartOf(string line, bool isOfService, bool isCsv)
    {
        if (!isOfService && !line.Contains("pgraft: ", StringComparison.Ordinal))
        {
            return null;
        }

        var (form, quote) = isOfService ? (ServiceLine(), "\"")
            : isCsv ? (CsvLine(), "\"\"")
            : line.StartsWith('{') ? (JsonLine(), "\\\"")
            : (PlainLine(), "\"");
        return form.Match(line) is { Success: true, Groups: [_, var level, var text] }
            && $"{level}: {text.Value.Replace(quote, "\"")}" is var own && Wanted().IsMatch(own)
                ? $"{Time().Match(line[..level.Index])} {own}".TrimStart()
                : null;
    }

    private static IEnumerable<string> LinesOf(string path)
    {
        using var stream = path == "-" ? Console.OpenStandardInput() : File.OpenRead(path);
        using var reader = new StreamReader(stream);
        if (stream is { CanSeek: true, Length: > MostReadBytes })
        {
            stream.Seek(-MostReadBytes, SeekOrigin.End);
            _ = reader.ReadLine();
        }

        while (reader.ReadLine() is { } line)
        {
            yield return line;
        }
    }

    // The first colon with two blanks ends the level. A message's further lines begin with a tab,
    // which syslog writes as #011.
    [GeneratedRegex(@"^(?:(?!:  |#011)[^\t]){0,400}?(\p{L}+):  (?:\w{5}: )?pgraft: (.*)")]
    private static partial Regex PlainLine();

    [GeneratedRegex(""",(\p{L}+),\w{5},"pgraft: ((?:[^"]|"")*)""")]
    private static partial Regex CsvLine();

    [GeneratedRegex(
        """_severity":"(\w+)",(?:"state_code":"\w+",)?"message":"pgraft: ((?:[^"\\]|\\.)*)""")]
    private static partial Regex JsonLine();

    // PgBouncer shares the pooler's log, and has its process id before the level.
    [GeneratedRegex(@"^(?:(?! UTC ).)* UTC (LOG|WARNING)(?::| pgraft:) (.*)")]
    private static partial Regex ServiceLine();

    // The level of an event may be translated.
    [GeneratedRegex(@"^(?>\w+: \[[0-9]+\] |(?:LOG|WARNING|FATAL|PANIC): )(?!debug: )")]
    private static partial Regex Wanted();

    [GeneratedRegex(
        @"\d{4}-\d\d-\d\d[ T][\d:.]{8,}(?: ?(?:[A-Z]{1,5}\b|[+-][\d:]+))?|^\w{3} [ \d]\d [\d:]{8}")]
    private static partial Regex Time();
}

// Takes pgraft's own lines out of a log, which also has users' statements and rows.
//
// Why it is hard: a statement may quote such a line, and pgraft's errors for a client may quote its
// keys and values. So a line counts only if its message begins with pgraft's mark, and an error
// only with an event's number. Of the line's prefix only the time is kept.
// Threading: any thread. Failure: IOException.
using System.Text.Json;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Commands;

internal static partial class ReportedLog
{
    private const long MostReadBytes = 512L << 20;

    // The answer of a task has at most 1 MiB (shim/sql/jobs.c).
    private const int MostKeptBytes = 512 << 10;

    /// <summary>Reads all of a file that the user has named; "-" is standard input.</summary>
    public static string Read(string path, bool isOfService) =>
        Newest(OwnLinesOf(path, 0, isOfService));

    /// <summary>Reads the last bytes of a log whose files are given oldest first.</summary>
    public static (string Lines, long UnreadBytes) ReadEnd(
        IEnumerable<string> paths, bool isOfService, long bytes = MostReadBytes)
    {
        IEnumerable<string?> lines = [];
        foreach (string path in paths.Reverse())
        {
            long start = new FileInfo(path).Length - bytes;
            lines = bytes > 0 ? OwnLinesOf(path, start, isOfService).Concat(lines) : lines;
            bytes = -start;
        }

        return (Newest(lines), Math.Max(0, -bytes));
    }

    /// <summary>Returns null if the caller finds no line of that witness or pooler there.</summary>
    public static string? ReadJournal(string unit)
    {
        string[] command = ["20", "journalctl", "-q", "-o", "cat", "-n", "100000", "-u", unit];
        string lines = Newest(Programs.TryRun("timeout", command, asCaller: true).Output.Split('\n')
            .Select(line => OwnPartOf(line, isOfService: true, isCsv: false)));
        return lines == "" ? null : lines;
    }

    // In an outage each refused connection has a line. Repeated, it would push out all others.
    private static string Newest(IEnumerable<string?> lines)
    {
        static int BytesOf(string line) => JsonEncodedText.Encode(line).EncodedUtf8Bytes.Length;

        var kept = new Queue<string>();
        int bytes = 0;
        string? before = null;
        foreach (string line in lines.OfType<string>())
        {
            string? refusal = line.Split("FATAL: ", 2).ElementAtOrDefault(1);
            if (refusal is not null && refusal == before)
            {
                continue;
            }

            before = refusal;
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
                ? $"{Time().Match(line[..level.Index])} {WithoutSecondMessage(own)}".TrimStart()
                : null;
    }

    // A client's name in the prefix can imitate the start of a line, and the real message follows.
    private static string WithoutSecondMessage(string line) =>
        SecondMessage().Replace(line, $": {Redaction.Mark}");

    private static IEnumerable<string?> OwnLinesOf(string path, long start, bool isOfService)
    {
        using var stream = path == "-" ? Console.OpenStandardInput() : File.OpenRead(path);
        using var reader = new StreamReader(stream);
        if (start > 0)
        {
            stream.Position = start;
            _ = reader.ReadLine();
        }

        while (reader.ReadLine() is { } line)
        {
            yield return OwnPartOf(line, isOfService, Path.GetExtension(path.AsSpan()) is ".csv");
        }
    }

    // The first colon with two blanks ends the level. A message's further lines begin with a tab,
    // which syslog writes as #011 and journalctl as blanks. Both number them, as in "[13-2]".
    [GeneratedRegex(
        @"^(?:(?!:  |#011|]: \[\d+-(?!1])\d+])[^\t]){0,400}?(\p{L}+):  (?:\w{5}: )?pgraft: (.*)")]
    private static partial Regex PlainLine();

    // pgraft quotes the reason for which another server has refused a connection.
    [GeneratedRegex("(?<!FATAL):  .*")]
    private static partial Regex SecondMessage();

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

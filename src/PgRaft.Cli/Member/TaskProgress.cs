// How far a rewind or a copy is, for the server's log and for "pgraft status" on its host.
//
// The server takes no connections meanwhile, so the progress is a line in rejoin.lock, which exists
// for the task anyway. It is overwritten in place and never flushed: it matters only while the
// server runs, and a flush would wait for all the data that is being written.
// Threading: one writer; readers are other processes. Failure: none; the work continues without it.
using System.Globalization;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

/// <summary>What a server that takes no connections is doing.</summary>
/// <param name="NodeId">It is null if the id is not known.</param>
/// <param name="Text">A clause that begins with "it".</param>
internal sealed record Activity(int? NodeId, string Text);

internal sealed partial class TaskProgress(string memberDirectory, string nodeId)
{
    private const string FileName = "rejoin.lock";
    private const int LineBytes = 512;
    private const int LogEveryMs = 10_000;

    private string _work = "";
    private string _logged = "";
    private long _loggedMs;

    /// <summary>Returns null if the server has no task.</summary>
    public static Activity? Read(string memberDirectory, bool isRunning)
    {
        if (!Files.Exists($"{memberDirectory}/rejoin"))
        {
            return null;
        }

        string[] words = Files.Read($"{memberDirectory}/{FileName}").Trim().Split(' ', 2);
        int? id = int.TryParse(words[0], CultureInfo.InvariantCulture, out int n) ? n : null;
        return new(id, !isRunning ? "it has stopped during a rewind or a copy; a start continues"
            : words is [_, var text] ? text
            : "it is being rewound or copied");
    }

    /// <param name="work">Words such as "being rewound".</param>
    /// <param name="step">The first step of that work.</param>
    public void Begin(string work, string step)
    {
        (_work, _loggedMs) = (work, Environment.TickCount64);
        Show(step);
    }

    public void Show(string step) => Write($"it is {_work}: {step}");

    public void End() => Write("");

    /// <summary>Takes a line of pg_rewind or pg_basebackup, and returns false if it is not a
    /// progress report.</summary>
    public bool Take(string line)
    {
        var report = Report().Match(line);
        if (!long.TryParse(report.Groups[1].Value, CultureInfo.InvariantCulture, out long total))
        {
            return false;
        }

        string percent = report.Groups[2].Value;
        string step = $"{percent} % of {TextTable.Size(total << 10)}";
        Show(step);
        if (percent == "100" ? step != _logged : Environment.TickCount64 - _loggedMs >= LogEveryMs)
        {
            (_logged, _loggedMs) = (step, Environment.TickCount64);
            ServerLog.Write($"this server is {_work}: {step}");
        }

        return true;
    }

    private void Write(string text)
    {
        byte[] line = RawText.Encode($"{nodeId} {ServerLog.OneLine(text)}".PadRight(LineBytes));
        Disk.TryOverwrite($"{memberDirectory}/{FileName}", [.. line[..(LineBytes - 1)], 10]);
    }

    // Matches "1024/2048 kB (50%)" in any language.
    [GeneratedRegex(@"^ *[0-9]+/([0-9]{1,15}) ?\S+ \(([0-9]{1,3}) ?%\)")]
    private static partial Regex Report();
}

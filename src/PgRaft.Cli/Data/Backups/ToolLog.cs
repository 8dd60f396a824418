// Sorts the lines that pgBackRest logs into progress, warnings and the error.
// Threading: one thread. Failure: none; a line of an unknown form continues the message before it.
using System.Globalization;
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Data;

/// <param name="progress">Gets the part of the bytes that is done, from 0 to 1.</param>
internal sealed partial class ToolLog(Action<double>? progress)
{
    private string _level = "";

    public List<string> Warnings { get; } = [];

    /// <summary>The first error, with the errors and warnings after it.</summary>
    public string? Error { get; private set; }

    /// <summary>Always returns true, because a line for each file is too much to keep.</summary>
    public bool Take(string line)
    {
        var start = Start().Match(line);
        _level = start.Success ? start.Groups[1].Value : _level;
        if (_level is "INFO" or "DETAIL")
        {
            if (Percent().Match(line) is { Success: true, Groups: var parts })
            {
                progress?.Invoke(double.Parse(parts[1].Value, CultureInfo.InvariantCulture) / 100);
            }
        }
        else if (_level is "ERROR" or "ASSERT" || Error is not null)
        {
            Error = $"{Error} {line[start.Groups[1].Index..].Trim()}".Trim();
        }
        else if (start.Success)
        {
            Warnings.Add(line[start.Length..]);
        }
        else if (_level == "WARN")
        {
            Warnings[^1] += $" {line.Trim()}";
        }

        return true;
    }

    /// <summary>Newer releases report on their configuration before they heed its log levels, on
    /// standard output. Returns the output without those messages.</summary>
    public string TakeLeading(string output)
    {
        for (bool isFirst = true; Start().IsMatch(output) || (!isFirst && output is [' ', ..]);)
        {
            string[] parts = output.Split('\n', 2);
            Take(parts[0]);
            (output, isFirst) = (parts is [_, var rest] ? rest : "", false);
        }

        return output;
    }

    [GeneratedRegex("^(?:P[0-9]+ +)?(ASSERT|ERROR|WARN|INFO|DETAIL): ")]
    private static partial Regex Start();

    [GeneratedRegex(@"B, ([0-9]{1,3}(?:\.[0-9]+)?)%\)(?: checksum [0-9a-f]+)?\z")]
    private static partial Regex Percent();
}

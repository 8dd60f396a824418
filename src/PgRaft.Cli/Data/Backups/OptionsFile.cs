// The file of --repo-options: a few lines of NAME=VALUE, or a whole pgbackrest.conf.
//
// Such a file may describe several repositories and stanzas, and has lines about things that pgraft
// decides. pgBackRest silently ignores an option that lacks another one, and takes comments and
// quotes after the equals sign as part of the value. So each line either applies as its writer
// has meant it, or gets a remark.
// Threading: immutable. Failure: CommandException. No remark quotes a value, which may be a secret.
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Data;

/// <param name="Number">The line's number in the file.</param>
/// <param name="Stanza">Its section's stanza, or "global".</param>
/// <param name="Command">Its section's command, or an empty text.</param>
/// <param name="Written">The option's name in the file. It is empty if the line is no
/// option.</param>
/// <param name="Value">The option's value.</param>
internal sealed partial record OptionLine(
    int Number, string Stanza, string Command, string Written, string Value)
{
    /// <summary>The name that the option has for the first repository.</summary>
    public string Name => OfRepository().Replace(Written, "repo1-");

    /// <summary>The number of the repository, or null if the option is about none.</summary>
    public string? Repo => OfRepository().Match(Written) is { Success: true } parts
        ? parts.Groups[1].Value.PadLeft(1, '1')
        : null;

    [GeneratedRegex("^repo([0-9]*)-")]
    private static partial Regex OfRepository();
}

internal enum Verdict
{
    /// <summary>The line does not apply, and the others do.</summary>
    LeftOut,

    /// <summary>pgBackRest would not read the line as it is meant. Release 1.3 has accepted such
    /// lines, so its backups can be found only with them.</summary>
    Misread,

    /// <summary>The file cannot be used.</summary>
    Wrong,
}

internal sealed record Remark(OptionLine Line, Verdict Verdict, string Reason);

internal sealed partial record OptionsFile
{
    private const string Global = "global";
    private const int MostBytes = 65_536;

    private readonly List<OptionLine> _lines = [];

    public OptionsFile(string text)
    {
        var (stanza, command) = (Global, "");
        foreach (var (index, raw) in text.Replace("\r\n", "\n").Split('\n', '\r').Index())
        {
            string line = raw.TrimStart('\uFEFF').Trim();
            if (Section().Match(line.ToLowerInvariant()) is { Success: true } section)
            {
                (stanza, command) = (section.Groups[1].Value, section.Groups[2].Value);
            }
            else if (line is not ("" or ['#' or ';', ..]))
            {
                var parts = Assignment().Match(line).Groups;
                _lines.Add(new(
                    index + 1, stanza, command, parts[1].Value.ToLowerInvariant(), parts[2].Value));
            }
        }
    }

    /// <summary>The file belongs to the caller, so this must run before root becomes the server's
    /// user.</summary>
    public static OptionsFile Read(string? file)
    {
        using var reader = file is null ? TextReader.Null : new StreamReader(file);
        char[] text = new char[MostBytes + 1];
        return reader.ReadBlock(text) is var length and <= MostBytes
            ? new OptionsFile(new string(text, 0, length))
            : throw new CommandException(
                ExitCode.Usage, $"\"{file}\" has more than 64 kB", "Check --repo-options.");
    }

    /// <summary>pgBackRest has only one value of the options that are not a repository's, and the
    /// first repository's file gives it.</summary>
    public bool IsOfSecond { get; init; }

    public bool HasSeveralRepositories => Repositories.Length > 1;

    private IGrouping<string?, OptionLine>[] Repositories =>
        [.. _lines.Where(line => line.Repo is not null).GroupBy(line => line.Repo)];

    /// <summary>Returns pgBackRest's lines for one repository, and the remarks on the
    /// file.</summary>
    /// <param name="place">The options that follow from the repository's name.</param>
    public (string Options, Remark[] Remarks) For(OrderedDictionary<string, string> place)
    {
        string? repo = Repositories is [var only] ? only.Key
            : Repositories.Where(lines => lines.Any(line => Location().IsMatch(line.Name))
                && !lines.Any(line => Contradicts(line, place))).ToArray() is [var named]
            ? named.Key
            : null;
        bool hasStanzas = _lines.Select(line => line.Stanza).Except([Global]).Count() > 1;
        List<Remark> remarks =
            [.. _lines.Select(line => Exclude(line, repo, hasStanzas)).OfType<Remark>()];
        List<OptionLine> kept = [];
        foreach (var same in _lines.Except([.. remarks.Select(remark => remark.Line)])
            .GroupBy(line => (line.Command, line.Name)))
        {
            // As in pgBackRest, a stanza's line overrides a global one.
            var last = same.OrderBy(line => line.Stanza != Global).Last();
            var counting = same.Where(line => line == last
                || (line.Stanza == last.Stanza && Repeatable().IsMatch(line.Name))).ToArray();
            kept.AddRange(counting);
            remarks.AddRange(same.Except(counting).Where(line => line.Value != last.Value).Select(
                line => new Remark(
                    line, line.Stanza == last.Stanza ? Verdict.Misread : Verdict.LeftOut,
                    $"line {last.Number} has another value")));
        }

        remarks.AddRange(kept.Select(line => Doubt(line, kept, place)).OfType<Remark>());
        kept.RemoveAll(line => remarks.Any(r => r.Line == line && r.Verdict == Verdict.LeftOut));
        return (TextOf(kept, place), [.. remarks.OrderBy(remark => remark.Line.Number)]);
    }

    public static bool IsVariable(string? value) => Placeholder().IsMatch(value ?? "");

    /// <summary>Returns all lines, joined as release 1.3 did if it has accepted the file.</summary>
    public string Unfiltered(OrderedDictionary<string, string> place)
    {
        foreach (var line in _lines)
        {
            bool isPlain = line is { Stanza: Global, Command: "" }
                && !(Repeatable().IsMatch(line.Name) && place.ContainsKey(line.Written));
            place[isPlain ? line.Written : $"{line}"] = line.Value;
        }

        return string.Concat(place.Select(option => $"{option.Key}={option.Value}\n"));
    }

    private static string TextOf(List<OptionLine> kept, OrderedDictionary<string, string> place)
    {
        string Given(string name) =>
            kept.Find(line => line.Command == "" && line.Name == name)?.Value ?? place[name];

        return string.Concat(place.Keys.Select(name => $"{name}={Given(name)}\n"))
            + string.Concat(
                kept.Where(line => line.Command != "" || !place.ContainsKey(line.Name))
                    .GroupBy(line => line.Command).OrderBy(section => section.Key != "")
                    .Select(section => (section.Key == "" ? "" : $"[{Global}:{section.Key}]\n")
                        + string.Concat(section.Select(line => $"{line.Name}={line.Value}\n"))));
    }

    private Remark? Exclude(OptionLine line, string? repo, bool hasStanzas)
    {
        Remark LeftOut(string reason) => new(line, Verdict.LeftOut, reason);
        Remark Wrong(string reason) => new(line, Verdict.Wrong, reason);

        return line.Name == "" ? Wrong("this is neither NAME=VALUE nor a [section]")
            : OfRetention().IsMatch(line.Name) ? LeftOut("--keep sets the retention")
            : line.Name is "archive-push-queue-max" or "archive-queue-max"
                ? LeftOut("it would drop WAL unnoticed; see --archive-overflow")
            : OfPgraft().IsMatch(line.Name)
                ? LeftOut("pgraft decides about servers, working files and recovery")
            : line.Repo is not null && repo is null
                ? Wrong("the file has several repositories, and not exactly one is at this place")
            : line.Repo is not null && line.Repo != repo ? LeftOut("this is another repository's")
            : hasStanzas && line.Stanza != Global
                ? Wrong("the file has several stanzas; keep only this cluster's")
            : line is { Repo: not null, Command: not "" } && !OfLayout().IsMatch(line.Name)
                ? Wrong("all commands must use the same repository; move this to [global]")
            : IsOfSecond && line is { Repo: null } or { Command: not "" }
                ? LeftOut("only --repo-options sets this")
            : null;
    }

    private static Remark? Doubt(
        OptionLine line, List<OptionLine> kept, OrderedDictionary<string, string> place)
    {
        Remark Misread(string reason) => new(line, Verdict.Misread, reason);
        string? Value(string name) =>
            kept.Find(each => each.Name == name)?.Value ?? place.GetValueOrDefault(name);

        bool isPassphrase = line.Name.Contains("-pass", StringComparison.Ordinal);
        return !isPassphrase && IsVariable(line.Value)
                ? Misread("pgBackRest replaces no variables")
            : !isPassphrase && Decorated().IsMatch(line.Value)
                ? Misread("pgBackRest takes quotes and comments as part of the value")
            : Contradicts(line, place) ? Misread("this names another place than the command does")
            : line.Name == "repo1-cipher-pass" && Value("repo1-cipher-type") is null or "none"
                ? Misread($"nothing is encrypted without repo{line.Repo}-cipher-type=aes-256-cbc")
            : OfStorage().Match(line.Name) is { Success: true } storage
                && storage.Groups[1].Value != Value("repo1-type")
                ? new(line, Verdict.LeftOut, "this is for another kind of storage")
            : null;
    }

    private static bool Contradicts(OptionLine line, OrderedDictionary<string, string> place) =>
        Location().IsMatch(line.Name) && (place.TryGetValue(line.Name, out string? value)
            ? value.TrimEnd('/') != line.Value.TrimEnd('/')
            : line is { Name: "repo1-type", Value: "s3" or "gcs" or "azure" });

    [GeneratedRegex(@"^\[\s*([^\[\]:]+?)\s*(?::\s*([a-z-]+)\s*)?\]\s*(?:[#;].*)?\z")]
    private static partial Regex Section();

    // A line that ends with the padding of base64 is a stray key, whose text must not be shown.
    [GeneratedRegex(@"^(?:--)?([A-Za-z][A-Za-z0-9-]*)\s*=(?!=\z)\s*(\P{Cc}+)\z")]
    private static partial Regex Assignment();

    [GeneratedRegex("^repo1-(path|type|s3-bucket|gcs-bucket|azure-container)$")]
    private static partial Regex Location();

    [GeneratedRegex("^(repo1-)?retention-")]
    private static partial Regex OfRetention();

    [GeneratedRegex(
        "^(pg[0-9]+-|db[0-9]*-(?!timeout)|stanza|config|(lock|spool|log)-path|log-level-file"
        + "|log-subprocess|start-fast|backup-standby|tls-server-|recovery-option|archive-mode$"
        + "|archive-check|type$|target)")]
    private static partial Regex OfPgraft();

    [GeneratedRegex("^repo1-(bundle|block|hardlink|storage-(upload|tag))")]
    private static partial Regex OfLayout();

    [GeneratedRegex("^repo1-(s3|gcs|azure|sftp)-")]
    private static partial Regex OfStorage();

    [GeneratedRegex("^(exclude|annotation)$|-(map|tag|known-host|process-cmd)$")]
    private static partial Regex Repeatable();

    [GeneratedRegex(@"\$\{\w+(:?-.*)?\}|\{\{.*\}\}|^\$[A-Z_]+$")]
    private static partial Regex Placeholder();

    [GeneratedRegex(@"\s[#;]|^[""'“‘].*[""'”’]$")]
    private static partial Regex Decorated();
}

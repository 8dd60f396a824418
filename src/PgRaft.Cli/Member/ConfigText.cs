// Changes to the text of postgresql.conf and pg_hba.conf. Everything else stays the same, byte for
// byte.
// Threading: pure. Failure: CommandException for a block that has lost one of its marks.
using System.Text.RegularExpressions;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Member;

internal static partial class ConfigText
{
    private const string Begin = "# BEGIN pgraft";
    private const string End = "# END pgraft";

    public static string Line(string name, string value) =>
        $"{name} = '{value.Replace(@"\", @"\\").Replace("'", "''").Replace("\n", @"\n")}'\n";

    /// <summary>Parses a file that includes no other. If a name occurs twice, the last value
    /// counts.</summary>
    public static Dictionary<string, string> Parse(string text, string file)
    {
        var settings = new Dictionary<string, string>();
        foreach (var (index, line) in text.TrimStart('\uFEFF').Split('\n').Index())
        {
            if (Assignment().Match(line) is { Success: true, Groups: [_, var name, var value] })
            {
                settings[name.Value.ToLowerInvariant()] = value.Value is ['\'', .. var quoted, _]
                    ? quoted.Replace("''", "'").Replace(@"\\", @"\")
                    : value.Value;
            }
            else if (line.Trim() is not ("" or ['#', ..]))
            {
                throw new CommandException(
                    ExitCode.Failed, $"line {index + 1} of \"{file}\" is not a setting",
                    "Write it as name = 'value', and save the file in UTF-8.");
            }
        }

        return settings;
    }

    public static string Append(string text, string lines) =>
        text is "" or [.., '\n'] ? text + lines : $"{text}\n{lines}";

    public static bool HasInclude(string text) => Include().IsMatch(text);

    /// <summary>Puts the include line last, so that it overrides the rest.</summary>
    public static string WithInclude(string text) => Append(
        WithoutInclude(text), $"include '{Configuration.FileName}'\t# overrides the lines above\n");

    public static string WithoutInclude(string text) => Include().Replace(text, "");

    /// <summary>Returns the directory of the last include_dir as it is written, or null if there is
    /// none.</summary>
    public static string? IncludedDirectory(string text) =>
        IncludeDirectory().Matches(text).LastOrDefault()?.Groups[1].Value;

    /// <summary>Puts a setting's line where a person would: in place of its present line, or else
    /// before the included files, so that those can override it.</summary>
    public static string WithSetting(string text, string name, string line)
    {
        var lines = SettingLine().Matches(text);
        var place = lines.LastOrDefault(l => NameOf(l) == name)
            ?? lines.FirstOrDefault(l => IsDirective(NameOf(l)));
        return place is null ? Append(text, line)
            : text[..place.Index] + line
                + text[(place.Index + (NameOf(place) == name ? place.Length : 0))..];
    }

    public static bool IncludesFiles(string text) =>
        SettingLine().Matches(text).Any(line => IsDirective(NameOf(line)));

    /// <summary>Returns the names of the settings in the text.</summary>
    public static IEnumerable<string> NamesOf(string text) => SettingLine().Matches(text)
        .Select(NameOf).Where(name => name != "" && !IsDirective(name)).Distinct();

    /// <summary>Keeps the lines whose setting's name passes a test. A line without a setting has
    /// the name "".</summary>
    public static string Filter(string text, Func<string, bool> keeps) => SettingLine().Replace(
        text, line => keeps(NameOf(line)) ? line.Value : "");

    /// <summary>Removes the values that the shim has derived and written.</summary>
    public static string WithoutDerived(string text) => SettingLine().Replace(
        text,
        line => line.Value.Split('\'') is [_, var value, ..]
            && SettingScopes.IsDerived(NameOf(line), value) ? "" : line.Value);

    /// <summary>Puts the block first, because the first rule that matches counts.</summary>
    public static string WithBlock(string text, IEnumerable<string> rules) =>
        string.Join('\n', [Begin, .. rules, End, WithoutBlock(text)]);

    public static string WithoutBlock(string text)
    {
        string rest = Block().Replace(text, "");
        return rest.Split('\n').Any(line => line.Trim() is Begin or End)
            ? throw new CommandException(
                ExitCode.Refused, $"pg_hba.conf has only one of \"{Begin}\" and \"{End}\"",
                "Put the other line back, or remove this one.")
            : rest;
    }

    /// <summary>The rules of pg_hba.conf, without comments and with single blanks.</summary>
    public static string[] RulesOf(string text) =>
    [
        .. text.Replace("\r", "").Replace("\\\n", "").Split('\n')
            .Select(line => string.Join(
                ' ',
                Word().Matches(line).Select(word => word.Value).TakeWhile(word => word != "#")))
            .Where(rule => rule.Length > 0),
    ];

    /// <summary>Puts the rules that concern pgraft's roles into a block at the beginning. The other
    /// rules are added only if the file has no rules at all, because in the block they would
    /// override the file's own.</summary>
    public static string WithRules(string text, string[] rules)
    {
        var ofPgraft = rules.ToLookup(
            r => r.Contains(ReplicationLogin.Role, StringComparison.Ordinal)
                || r.Contains("+pgraft_join", StringComparison.Ordinal));
        string[] present = RulesOf(text);
        string[] block = [.. ofPgraft[true]];
        string others = present is []
            ? string.Concat(ofPgraft[false].Where(r => !NeedsAnotherFile(r)).Select(r => $"{r}\n"))
            : "";
        return present.AsSpan().StartsWith(block) ? text
            : WithBlock(others is "" ? text : Append(text, others), block);
    }

    /// <summary>Comments out each rule that needs another file.</summary>
    public static string WithoutOtherFiles(string text) => RuleLines().Replace(
        text, rule => RulesOf(rule.Value).Any(NeedsAnotherFile)
            ? $"#{rule.Value.Replace("\n", "\n#")}"
            : rule.Value);

    /// <summary>Whether a rule refers to another file. PostgreSQL would not start if that file were
    /// missing.</summary>
    public static bool NeedsAnotherFile(string rule) =>
        rule.StartsWith("include", StringComparison.Ordinal) || rule.Contains(" @")
            || rule.Contains(",@");

    private static string NameOf(Match line) => line.Groups[1].Value.ToLowerInvariant();

    private static bool IsDirective(string name) =>
        name is "include" or "include_if_exists" or "include_dir";

    [GeneratedRegex(@"^[ \t]*include_dir[ \t=]+'([^'\n]+)'", RegexOptions.Multiline)]
    private static partial Regex IncludeDirectory();

    [GeneratedRegex(@"^(?:.*\\\r?\n)*.+", RegexOptions.Multiline)]
    private static partial Regex RuleLines();

    [GeneratedRegex(@"^[ \t]*include[ \t=]+'pgraft\.conf'.*\n?", RegexOptions.Multiline)]
    private static partial Regex Include();

    [GeneratedRegex(@"^[ \t]*([A-Za-z0-9_.]*).*\n?", RegexOptions.Multiline)]
    private static partial Regex SettingLine();

    [GeneratedRegex(@"^\s*([A-Za-z0-9_.]+)[\s=]+('(?:[^']|'')*'|[^\s#'=]+)\s*(?:#.*)?$")]
    private static partial Regex Assignment();

    [GeneratedRegex(@"^# BEGIN pgraft[ \t\r]*\n(.*\n)*?# END pgraft.*\n?", RegexOptions.Multiline)]
    private static partial Regex Block();

    [GeneratedRegex("#|(?:\"[^\"]*\"?|[^ \\t\"#])+")]
    private static partial Regex Word();
}

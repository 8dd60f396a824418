// Changes to the text of postgresql.conf and pg_hba.conf. All else stays byte for byte.
// Threading: pure. Failure: CommandException for a block that has lost one of its marks.
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Setup;

internal static partial class ConfigText
{
    private const string Begin = "# BEGIN pgraft";
    private const string End = "# END pgraft";

    public static string Line(string name, string value) =>
        $"{name} = '{value.Replace(@"\", @"\\").Replace("'", "''").Replace("\n", @"\n")}'\n";

    /// <summary>The settings of a file that includes no other; the last of a name counts.</summary>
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

    /// <summary>Last, so that it overrides the rest.</summary>
    public static string WithInclude(string text) => Append(
        WithoutInclude(text), $"include '{Configuration.FileName}'\t# overrides the lines above\n");

    public static string WithoutInclude(string text) => Include().Replace(text, "");

    /// <summary>The lines whose setting passes a test; the name of other lines is empty.</summary>
    public static string Filter(string text, Func<string, bool> keeps) => SettingLine().Replace(
        text, line => keeps(line.Groups[1].Value.ToLowerInvariant()) ? line.Value : "");

    /// <summary>First, because the first rule that fits counts.</summary>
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

    /// <summary>The fewest rules for the block with which the file begins as wanted. Their order
    /// counts, so only those at the end can be left to the file.</summary>
    public static string[] RulesBefore(string text, string[] wanted)
    {
        string[] own = RulesOf(WithoutBlock(text));
        return wanted[..Enumerable.Range(0, wanted.Length + 1)
            .First(count => own.AsSpan().StartsWith(wanted.AsSpan(count)))];
    }

    /// <summary>Without that file PostgreSQL would not start.</summary>
    public static bool NeedsAnotherFile(string rule) =>
        rule.StartsWith("include", StringComparison.Ordinal) || rule.Contains(" @")
            || rule.Contains(",@");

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

// Writes the manual page pgraft(1) from the verbs, options and examples that --help shows, so that
// the two cannot differ. The build runs "pgraft --man" and installs what that prints.
// Threading: one thread. Failure: none.
using System.CommandLine;
using System.CommandLine.Invocation;
using PgRaft.Server.Hosting;

namespace PgRaft.Cli;

internal sealed class ManPage(Dictionary<Command, string[]> examples) : SynchronousCommandLineAction
{
    private const string Description = """
        .SH DESCRIPTION
        pgraft makes PostgreSQL highly available from inside the server.
        The servers agree on a primary, replace it when it fails, and take it back as a standby.
        This program sets up such a cluster, and operates it from any of its hosts.
        Run it as root, or as the user that PostgreSQL runs as.
        .PP
        A result goes to standard output.
        Progress and errors go to standard error.
        Questions are asked only on a terminal.
        """;

    private const string Ending = """
        .SH ENVIRONMENT
        .TP
        .B PGDATA
        The data directory, if \fB\-D\fR is not given.
        .TP
        .BR PGUSER ", " PGPASSWORD ", " PGPASSFILE
        The login to this host's server, as for \fBpsql\fR(1).
        .TP
        .B PGRAFT_TOKEN
        The token, if neither \fB\-\-token\fR nor \fB\-\-token\-file\fR is given.
        .SH SEE ALSO
        .BR postgres (1),
        .BR psql (1)
        .PP
        The manual is the folder \fIdocs\fR of pgraft's source.
        Debian's package installs it below \fI/usr/share/doc\fR.
        """;

    public override bool ClearsParseErrors => true;

    /// <summary>Makes text plain for roff, which would change hyphens and quotes in a command that
    /// a reader copies, and takes a line with a leading dot for a request.</summary>
    public static string Escaped(string text) =>
        (text.StartsWith('.') ? @"\&" : "")
        + text.Replace(@"\", @"\e").Replace("-", @"\-").Replace("'", @"\(aq")
            .Replace("\"", @"\(dq").Replace('\n', ' ');

    public override int Invoke(ParseResult parseResult)
    {
        var root = parseResult.RootCommandResult.Command;
        string version = BuildName.Of(typeof(ManPage));
        string[] lines =
        [
            $".TH PGRAFT 1 \"\" \"pgraft {version}\" \"User Commands\"",
            ".nh",
            ".ad l",
            ".SH NAME",
            $@"pgraft \- {Escaped($"{root.Description}")}",
            ".SH SYNOPSIS",
            @"\fBpgraft\fR \fICOMMAND\fR [\fIARGUMENT\fR...] [\fIOPTION\fR...]",
            Description,
            .. ExamplesOf(root),
            ".SH OPTIONS",
            .. OptionsOf(root),
            ".SH COMMANDS",
            .. VerbsOf(root, "pgraft"),
            ".SH EXIT STATUS",
            .. HelpWithExamples.ExitCodes.SelectMany(c => Item($"{(int)c.Code}", c.Meaning)),
            Ending,
        ];
        parseResult.InvocationConfiguration.Output.WriteLine(string.Join('\n', lines));
        return (int)ExitCode.Done;
    }

    private static string[] Item(string term, string text) => [".TP", term, Escaped(text)];

    private static string Italic(string text) => $@"\fI{Escaped(text)}\fR";

    private static string UsageOf(Argument argument)
    {
        string name =
            Italic(argument.Name) + (argument.Arity.MaximumNumberOfValues > 1 ? "..." : "");
        bool isOptional = argument.Arity.MinimumNumberOfValues == 0 || argument.HasDefaultValue;
        return isOptional ? $" [{name}]" : $" {name}";
    }

    private static IEnumerable<string> ArgumentsOf(Command verb) => verb.Arguments
        .Select(a => (a.Name, Text: (a.Description
            + (a.HasDefaultValue ? $" Default: {a.GetDefaultValue()}." : "")).Trim()))
        .Where(a => a.Text.Length > 0)
        .SelectMany(a => Item(Italic(a.Name), a.Text));

    // The library also accepts the spellings of Windows, such as /h, which its help leaves out too.
    private static IEnumerable<string> OptionsOf(Command verb) => verb.Options
        .Where(option => !option.Hidden)
        .SelectMany(option => Item(
            string.Join(", ", option.Aliases.Where(name => name[0] == '-').Append(option.Name)
                .Select(name => $@"\fB{Escaped(name)}\fR"))
            + (option.HelpName is { } value ? $" {Italic(value)}" : ""),
            $"{option.Description}"));

    private IEnumerable<string> VerbsOf(Command parent, string path) => parent.Subcommands
        .Where(verb => !verb.Hidden)
        .SelectMany(verb => (string[])
        [
            $".SS {Escaped($"{path} {verb.Name}")}{string.Concat(verb.Arguments.Select(UsageOf))}",
            Escaped($"{verb.Description}"),
            .. ArgumentsOf(verb),
            .. OptionsOf(verb),
            .. ExamplesOf(verb),
            .. VerbsOf(verb, $"{path} {verb.Name}"),
        ]);

    private string[] ExamplesOf(Command verb) =>
    [
        ".PP", "Examples:", ".RS", ".nf",
        .. examples[verb].Select(example => Escaped($"pgraft {example}")),
        ".fi", ".RE",
    ];
}

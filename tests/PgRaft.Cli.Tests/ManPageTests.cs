// The manual page has all that --help has. tests/packages/run.sh checks that it is installed.
using System.CommandLine;
using Command = System.CommandLine.Command;

namespace PgRaft.Cli.Tests;

public sealed class ManPageTests
{
    [Fact]
    public void Each_verb_has_a_section_with_its_options_and_examples()
    {
        var root = new Verbs(new Output(isJson: false)).CreateRoot();
        string page = Printed(root, "--man");

        foreach (var (verb, path) in Below(root, ""))
        {
            string heading = ManPage.Escaped($"pgraft{path}");
            string section = Assert.Single(
                page.Split("\n.SS "), s => s.Split([" [", @" \fI", "\n"], 2, 0)[0] == heading);
            Assert.Contains(ManPage.Escaped(verb.Description!), section);
            Assert.All(verb.Options, option => Assert.Equal(
                !option.Hidden, section.Contains($@"\fB{ManPage.Escaped(option.Name)}\fR")));
            string examples = Printed(root, $"{path} --help").Split("Examples:\n")[1];
            Assert.All(
                examples.Split("\n\n")[0].Split('\n'),
                example => Assert.Contains($"\n{ManPage.Escaped(example.Trim())}\n", section));
        }
    }

    [Fact]
    public void Each_exit_code_is_explained() =>
        Assert.Equal(Enum.GetValues<ExitCode>(), HelpWithExamples.ExitCodes.Select(c => c.Code));

    [Theory]
    [InlineData("--to '14:05'", @"\-\-to \(aq14:05\(aq")]
    [InlineData(@".so a\b", @"\&.so a\eb")]
    [InlineData("a\n.so \"b\"", @"a .so \(dqb\(dq")]
    public void Text_of_the_help_is_not_taken_for_markup(string text, string escaped) =>
        Assert.Equal(escaped, ManPage.Escaped(text));

    private static IEnumerable<(Command Verb, string Path)> Below(Command parent, string path) =>
        parent.Subcommands.Where(verb => !verb.Hidden).SelectMany(
            verb => Below(verb, $"{path} {verb.Name}").Prepend((verb, $"{path} {verb.Name}")));

    private static string Printed(RootCommand root, string arguments)
    {
        using var text = new StringWriter();
        Assert.Equal(0, root.Parse(arguments).Invoke(new() { Output = text }));
        return $"{text}";
    }
}

// Adds examples and the exit codes to the help of System.CommandLine, and the hidden option --man,
// which prints all of the help as a manual page.
// Threading: one thread. Failure: none.
using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;

namespace PgRaft.Cli;

internal sealed class HelpWithExamples(HelpAction usual, Dictionary<Command, string[]> examples)
    : SynchronousCommandLineAction
{
    public static readonly (ExitCode Code, string Meaning)[] ExitCodes =
    [
        (ExitCode.Done, "done or healthy"),
        (ExitCode.Failed, "failed"),
        (ExitCode.Usage, "wrong usage"),
        (ExitCode.Refused, "refused as unsafe"),
        (ExitCode.Unavailable, "no primary, majority or answer"),
        (ExitCode.Unfinished, "unfinished or unknown"),
        (ExitCode.Degraded, "degraded"),
    ];

    private const int CodesInLine = 4;

    public override bool ClearsParseErrors => true;

    public static void Install(RootCommand root, Dictionary<Command, string[]> examples)
    {
        var help = root.Options.OfType<HelpOption>().Single();
        help.Action = new HelpWithExamples((HelpAction)help.Action!, examples);
        root.Add(new Option<bool>("--man") { Hidden = true, Action = new ManPage(examples) });
    }

    public override int Invoke(ParseResult parseResult)
    {
        int code = usual.Invoke(parseResult);
        var lines = examples[parseResult.CommandResult.Command].Select(e => $"  pgraft {e}");
        var codes = ExitCodes.Select(c => $"{(int)c.Code} {c.Meaning}").Chunk(CodesInLine)
            .Select(line => $"  {string.Join("   ", line)}");
        parseResult.InvocationConfiguration.Output.WriteLine(
            string.Join('\n', ["Examples:", .. lines, "", "Exit codes:", .. codes]));
        return code;
    }
}

// Adds examples and the exit codes to the help of System.CommandLine.
// Threading: one thread. Failure: none.
using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;

namespace PgRaft.Cli.Input;

internal sealed class HelpWithExamples(HelpAction usual, Dictionary<Command, string[]> examples)
    : SynchronousCommandLineAction
{
    private const string ExitCodes = """

        Exit codes:
          0 done or healthy   1 failed   2 wrong usage   3 refused as unsafe
          4 no primary, majority or answer   5 unfinished or unknown   6 degraded
        """;

    public override bool ClearsParseErrors => true;

    public static void Install(RootCommand root, Dictionary<Command, string[]> examples)
    {
        var help = root.Options.OfType<HelpOption>().Single();
        help.Action = new HelpWithExamples((HelpAction)help.Action!, examples);
    }

    public override int Invoke(ParseResult parseResult)
    {
        int code = usual.Invoke(parseResult);
        var lines = examples[parseResult.CommandResult.Command].Select(e => $"  pgraft {e}");
        parseResult.InvocationConfiguration.Output.WriteLine(
            string.Join('\n', ["Examples:", .. lines, ExitCodes]));
        return code;
    }
}

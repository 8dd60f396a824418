// The verbs for the cluster's file: apply and export.
// Threading: one thread. Failure: CommandException; a difference that stays is exit code 6.
using System.CommandLine;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Services;
using static PgRaft.Cli.Member.Options;

namespace PgRaft.Cli;

internal sealed partial class Verbs
{
    private static readonly Argument<string> ClusterFile = new("FILE")
    {
        Description = "The cluster's file, in JSON; - for standard input.",
    };

    private static readonly Option<bool> LeavePending = new("--no-restart")
    {
        Description = "Leave what needs a restart as a difference.",
    };

    private static JsonSerializerOptions ForPeople => field ??=
        new() { WriteIndented = true, Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    private Command[] FileVerbs() =>
    [
        Verb(
            "apply", "Make settings, login rules and backups as a file says.",
            [ClusterFile, LeavePending, Yes, CheckOnly], ApplyFile,
            "apply cluster.json --check", "apply cluster.json"),
        Verb("export", "Print the file that describes this cluster.", [], ExportFile, "export"),
    ];

    // The files are the caller's, so they are read before root becomes the server's user.
    private ExitCode ApplyFile(ParseResult given)
    {
        string path = given.GetRequiredValue(ClusterFile);
        var wishes = Wishes.Parse(Logins.ReadFile(path)!, path, isStrict: true);
        var wanted = wishes.ToWanted(output) with
        {
            WhyNoRestart = given.GetValue(LeavePending) ? "--no-restart was given" : null,
        };
        if (wishes.KeysOfContainers() is [_, ..] keys)
        {
            output.Step("Ignored", $"what only containers use: {string.Join(", ", keys)}");
        }

        var server = Member(given);
        var cluster = new FileTarget(server, output, given.GetValue(Yes));
        if (output.IsRehearsal)
        {
            return ShowDifferences([], FileComparison.Of(wanted, cluster.Read()).Differences!);
        }

        using var turn = OperationTable.Applying.Begin(server, output);
        output.Proceed();
        var work = new Convergence(cluster, wanted);
        work.Run();
        return ShowDifferences(work.Mended, work.Left);
    }

    private ExitCode ShowDifferences(Mismatch[] mended, Mismatch[] left)
    {
        string[] names = [.. mended.Select(each => each.Name).Distinct()];
        var differences = Fulfilled.JsonOf(left);
        string first =
            names is [] ? "Nothing was changed." : $"Changed {string.Join(", ", names)}.";
        output.Result(
            new JsonObject
            {
                ["changed"] = names is not [],
                ["changes"] = new JsonArray([.. names.Select(name => (JsonNode)name)]),
                ["differences"] = differences,
            },
            first + (left is []
                ? " The cluster is as its file says."
                : string.Join('\n', Fulfilled.LinesOf(differences))));
        return left is [] ? ExitCode.Done : ExitCode.Degraded;
    }

    private ExitCode ExportFile(ParseResult given)
    {
        var file = FileExport.Of(
            new FileTarget(Member(given), output, isConfirmed: false).Read(),
            text => output.Step("Notice", text));
        output.Result(file, file.ToJsonString(ForPeople));
        return ExitCode.Done;
    }
}

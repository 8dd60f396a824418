// pgraft undo: takes back the operation that has not finished, while its steps allow that.
// Threading: one thread. Failure: CommandException; the same command continues.
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal static class Undo
{
    public static ExitCode Run(SetupOptions options, LocalServer server, Output output)
    {
        using var turn = OperationTable.Undoing.Begin(server, output, options);
        var begun = Unfinished.On(server).FirstOrDefault();
        var journal = begun?.Journal ?? Journal.Read(server);
        if (journal is { Progress.IsDone: true })
        {
            throw begun is null
                ? new CommandException(
                    ExitCode.Refused,
                    $"no command is unfinished here; {journal.IsTooLate().Message}",
                    "A command that has finished cannot be taken back.")
                : new CommandException(
                    ExitCode.Refused, $"\"{begun.Command}\" cannot be taken back",
                    "Run it again to finish.");
        }

        if (journal is not null)
        {
            var runner = new Runner(OperationTable.Of(journal, options, output));
            if (!runner.CanUndo)
            {
                throw journal.IsTooLate();
            }

            if (journal.Progress.Contact is { } contact)
            {
                turn.Reserve(new(server, output) { Contacts = [contact] });
            }

            output.Proceed();
            runner.Undo();
        }

        string? verb = journal?.Progress.Verb;
        output.Result(
            new JsonObject { ["undone"] = verb },
            verb is null ? "There is nothing to undo." : $"The {verb} is taken back.");
        return ExitCode.Done;
    }
}

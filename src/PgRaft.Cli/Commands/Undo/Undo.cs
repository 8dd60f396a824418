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
        var journal = Unfinished.On(server).FirstOrDefault()?.Journal ?? Journal.Read(server);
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

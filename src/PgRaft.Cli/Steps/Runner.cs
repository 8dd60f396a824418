// Carries out the steps of an operation, or takes them back, and records the progress.
//
// A step's name is in the journal before its work begins, and stays there until the step is
// complete or completely undone. So the steps before it are complete, those after it have not
// begun, and either direction can continue after any interruption. An operation that any host
// can continue, or whose host has no server, has no journal, and repeats its steps from the first.
// Threading: one thread, within a Turn. Failure: CommandException that says how to continue.
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Steps;

internal sealed class Runner(Operation operation)
{
    private const string Again = "Run the same command again to continue";

    private readonly Journal _journal = operation.Journal;
    private readonly IReadOnlyList<Step> _steps = operation.Steps;

    public bool CanUndo =>
        !_journal.Progress.IsDone && _steps.Take(Current + 1).All(step => step.Undo is not null);

    public bool IsUndoCertain =>
        CanUndo && !_steps.Take(Current + 1).Any(step => step.MayRefuseUndo);

    private int Current => _journal.Progress.IsDone
        ? _steps.Count
        : _steps.Select(step => step.Name).ToList().IndexOf(_journal.Progress.Stage)
            is >= 0 and var index
            ? index
            : throw new CommandException(
                ExitCode.Refused,
                $"this release does not know the step \"{_journal.Progress.Stage}\" of "
                    + $"\"pgraft {_journal.Progress.Verb}\"",
                "Use the release that has begun it.");

    /// <summary>Runs an operation without a journal. Each step looks at what is there, so it must
    /// also work after later steps have run.</summary>
    public static void Complete(Output output, params Step[] steps)
    {
        output.EndRehearsal();
        foreach (var step in steps)
        {
            Run(step, begin: Step.Nothing, failure =>
                failure.Code == ExitCode.Refused ? failure
                : step.Advice is { } advice ? failure.With(ExitCode.Unfinished, advice())
                : step == steps[0] ? failure
                : failure.With(failure.Code, $"{Again}."));
        }
    }

    /// <summary>Runs the remaining steps; there are none if the operation is done.</summary>
    public void Complete()
    {
        try
        {
            foreach (var step in _steps.Skip(Current))
            {
                Run(step);
            }
        }
        finally
        {
            operation.Close();
        }

        // Release 1.2 left the server's environment in the journal of a finished operation. Saving
        // again removes it.
        if (!_journal.Progress.IsDone || _journal.Membership.Launch.Environment is not [])
        {
            _journal.Enter(Progress.Done);
        }
    }

    /// <summary>It may be called only if <see cref="CanUndo"/> is true.</summary>
    public void Undo()
    {
        try
        {
            for (int index = Current; index > 0; index--)
            {
                _steps[index].Undo!();
                _journal.Enter(_steps[index - 1].Name);
            }

            _steps[0].Undo!();
            operation.Forget();
        }
        finally
        {
            operation.Close();
        }
    }

    private static void Run(Step step, Action begin, Func<CommandException, CommandException> fail)
    {
        try
        {
            step.Check?.Invoke();
            begin();
            step.Run();
        }
        catch (Exception e)
        {
            throw fail(CommandException.From(e));
        }
    }

    private void Run(Step step)
    {
        bool hasBegun = false;
        void Begin()
        {
            if (_journal.Progress.Stage != step.Name)
            {
                _journal.Enter(step.Name);
            }

            hasBegun = true;
        }

        Run(step, Begin, failure =>
        {
            if (hasBegun && step.UndoesOnFailure)
            {
                operation.Output.Step("Failed", failure.Message);
                Undo();
                return failure.With(ExitCode.Failed, "The server has its old configuration again.");
            }

            return failure.With(
                ExitCode.Unfinished,
                step.Advice?.Invoke()
                    ?? Again + (IsUndoCertain ? ", or \"pgraft undo\" to take it back." : "."));
        });
    }
}

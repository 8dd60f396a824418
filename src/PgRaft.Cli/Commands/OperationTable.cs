// All operations that keep a journal, by their verbs.
// Threading: one thread. Failure: CommandException.
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal static class OperationTable
{
    /// <summary>Returns the operation whose progress is in the journal.</summary>
    public static Operation Of(Journal journal, SetupOptions options, Output output) =>
        journal.Progress.Verb switch
        {
            Init.Verb => new Init(journal, options, output),
            Join.Verb => new Join(journal, options, output),
            Reinit.Verb => new Reinit(journal, options, output),
            Adopt.Verb => Adopt.Of(journal, options, output),
            Removal.Verb => new Removal(journal, options, output),
            Promotion.Verb => new Promotion(journal, options, output),
            Restore.Verb => new Restore(journal, options, output),
            UpgradeOperation.Verb => UpgradeOperation.Continue(journal, options, output),
            var verb => throw new CommandException(
                ExitCode.Refused, $"this release does not know \"pgraft {verb}\"",
                "Use the release that has begun it."),
        };
}

// The operations that have begun on this host and have not finished, with the ways out of each. The
// status, undo, the container and every refusal take them from here, so that they agree.
// Threading: one thread. Failure: CommandException if a journal cannot be read.
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

/// <param name="Kind">Its row in the table.</param>
/// <param name="Command">The command that continues it.</param>
/// <param name="Journal">The journal whose steps are not done, if there is one.</param>
internal sealed record Unfinished(OperationKind Kind, string Command, Journal? Journal)
{
    /// <summary>Whether "pgraft undo" is known to work.</summary>
    public bool CanUndo => Journal is not null
        && new Runner(Kind.Steps!(Journal, null!, new(isJson: false))).IsUndoCertain;

    /// <summary>The words after "run it".</summary>
    public string Ways => CanUndo ? "again, or take it back with \"pgraft undo\"."
        : Journal is not null && Join.CanGiveUpRewind(Journal.Progress)
            ? "again, or with --replace instead of --rewind, which copies the database."
        : Journal is not null && Join.Replaced.Contains(Kind.Verb)
            ? "again. If the cluster continues without this server, run \"pgraft join\" with "
                + "--replace."
                + (Journal.Progress is { Verb: Move.Verb, Stage: Move.Starting }
                    ? " If its data is damaged, run \"pgraft reinit\"."
                    : "")
        : "again.";

    /// <summary>An upgrade comes first, because a join may be a part of it.</summary>
    public static IEnumerable<Unfinished> On(LocalServer server)
    {
        if (server.HasNoServer)
        {
            yield break;
        }

        var own = Journal.Read(server);
        if (UpgradeOperation.FindUnfinished(server, own?.Progress) is { } upgrade)
        {
            yield return upgrade;
        }

        if (own is { Progress.IsDone: false })
        {
            yield return new(OperationTable.KindOf(own), own.Progress.Command, own);
        }

        if (new RotatingHost(server, new(isJson: false)).Pending is not null)
        {
            yield return new(OperationTable.Rotation, "pgraft rotate", null);
        }
    }
}

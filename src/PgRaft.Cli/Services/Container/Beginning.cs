// What the repositories mean for a cluster that is about to begin on empty volumes.
//
// Empty volumes look the same on the first day as after the loss of all, but the backups tell the
// two apart. A repository that cannot be read may have them, so then no cluster begins either.
// Threading: one thread. Failure: CommandException or IOException, before anything is changed.
using PgRaft.Cli.Data;

namespace PgRaft.Cli.Services;

internal sealed class Beginning(RestoreWish? restore, BackupWish? backups)
{
    public const string Separate = "--separate";

    private readonly RepositoryPlace? _source =
        RepositoryPlace.Read(restore?.Repo, restore?.OptionsFile);

    private readonly RepositoryPlace? _target =
        RepositoryPlace.Read(backups?.Repo, backups?.OptionsFile);

    /// <summary>The option that says whether the restore writes to its source. It is null if the
    /// backups are to continue there, and the restore then looks for another writer.</summary>
    public string? RestoreOption => restore?.Mode switch
    {
        "separate" or "take-over" => $"--{restore.Mode}",
        null or "" => _target?.IsAt(_source) == true ? null : Separate,
        var other => throw new CommandException(
            ExitCode.Usage, $"the mode of a restore cannot be \"{other}\"",
            "Give separate or take-over."),
    };

    /// <summary>Returns the places for backups that must have no database yet. If the first one is
    /// restored, the second has that same database.</summary>
    public RepositoryPlace[] FindNewPlaces()
    {
        if (_target is null || _target.IsAt(_source))
        {
            return [];
        }

        var places = new BackupWish(
            backups!.Repo, backups.OptionsFile, SecondRepo: backups.SecondRepo,
            SecondOptionsFile: backups.SecondOptionsFile);
        var second = places.SecondRepo is null ? null : new PlanChange(places, output: null).Second;
        return second is null || second.IsAt(_source) ? [_target] : [_target, second];
    }

    /// <summary>Refuses if a place for the backups has a database that is not being restored.
    /// </summary>
    public void RequireNoOtherBackups()
    {
        if (Array.Find(FindNewPlaces(), HasDatabase) is { } taken)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"{taken.Name} has the backups of a database, so no other one begins here",
                "To get that database back, name this place in restore.repo too. For a new one, "
                    + "give the backups another place, or empty this one.");
        }
    }

    private static bool HasDatabase(RepositoryPlace place)
    {
        try
        {
            using var reader = new RepositoryReader(place, member: null);
            return Catalog.Exists(reader.Tool);
        }
        catch (CommandException e)
        {
            throw new CommandException(
                e.Code, $"{place.Name} cannot be read, and may have the backups of a database",
                "No cluster begins until it can be read. Correct that place or its options.",
                e.Message);
        }
    }
}

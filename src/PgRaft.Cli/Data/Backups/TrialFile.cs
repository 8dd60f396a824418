// A small file that goes through the WAL archive by the same commands as WAL does, to show that a
// host can do that. Its name is new each time, and is also its content.
// Threading: immutable. Failure: CommandException or IOException.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal sealed record TrialFile(string Name)
{
    public static TrialFile New() => new($"trial-{Guid.NewGuid():N}");

    public void Write(PgBackRest tool) => With(tool, path =>
    {
        Files.WritePrivate(path, Name);
        tool.Run("archive-push", path);
    });

    public void Read(PgBackRest tool) => With(tool, path =>
    {
        try
        {
            tool.Run("archive-get", Name, path);
        }
        catch (CommandException e)
        {
            throw Unseen(e.Message);
        }

        if (Files.Read(path) != Name)
        {
            throw Unseen("it has another content.");
        }
    });

    /// <param name="tool">It is set to one repository.</param>
    /// <param name="archive">The archive's path in that.</param>
    public void Delete(PgBackRest tool, string archive) => tool.Run("repo-rm", $"{archive}/{Name}");

    private static CommandException Unseen(string cause) =>
        new(ExitCode.Failed, $"it cannot read a file that another host has written there: {cause}");

    private void With(PgBackRest tool, Action<string> work)
    {
        try
        {
            work($"{tool.Directory}/{Name}");
        }
        finally
        {
            Files.Delete($"{tool.Directory}/{Name}");
        }
    }
}

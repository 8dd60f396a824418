// pgBackRest for a command that only reads a repository. Its configuration is temporary, and names
// no server, so that no mistake can make it restore into a member's data directory.
// Threading: one thread. Failure: CommandException.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal sealed class RepositoryReader : IDisposable
{
    /// <param name="place">The repository, or null for the one that the member uses.</param>
    /// <param name="member">This host's member, or null if the host has none, or several.</param>
    public RepositoryReader(RepositoryPlace? place, LocalServer? member)
    {
        string program = PgBackRest.Find();
        string options = place?.Options
            ?? (member is null ? null : PgBackRest.Of(member, program).Options)
            ?? throw NoPlace();
        Tool = new(program, Directory.CreateTempSubdirectory("pgraft.").FullName);
        Tool.Configure(options);
    }

    public PgBackRest Tool { get; }

    public static CommandException NoPlace() => new(
        ExitCode.Usage, "no repository is known here",
        "Name it with --repo. To begin backups, run \"pgraft backup setup\".");

    public void Dispose() => Files.Delete(Tool.Directory);
}

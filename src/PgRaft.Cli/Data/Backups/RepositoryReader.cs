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

    /// <summary>Makes root another user on a host that need not have a server, because newer
    /// versions of pgBackRest refuse root. Only their owner may read the backups in a
    /// directory.</summary>
    public static void LeaveRoot(RepositoryPlace place)
    {
        if (Environment.IsPrivilegedProcess)
        {
            var owner = place.Name is ['/', ..] && Directory.Exists($"{place.Name}/backup")
                && Libc.Stat($"{place.Name}/backup").UserId is not 0 and var id
                ? Libc.FindUser(id)
                : null;
            Owner.Become(
                "/", isNamed: false, [], (owner ?? Libc.FindUser("postgres"))?.Name ?? "nobody");
        }
    }

    public void Dispose() => Files.Delete(Tool.Directory);
}

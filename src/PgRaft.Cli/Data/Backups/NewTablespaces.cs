// A tablespace that the newest backup lacks makes a backup due. Until then no later time can be
// restored on a member's host (CopyTablespaces.cs).
// Threading: one thread. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal static class NewTablespaces
{
    /// <summary>Returns the tablespaces of a backup, each with "oid" and "destination".</summary>
    public static JsonArray SavedIn(PgBackRest tool, string label)
    {
        var backup = Catalog.AskStanza(tool, $"--set={label}")["backup"]?.AsArray()
            .FirstOrDefault(each => (string?)each!["label"] == label)
            ?? throw new CommandException(
                ExitCode.Failed, $"backup {label} is no longer in the repository",
                "It may have expired just now. Run the command again.");
        return backup["tablespace"]?.AsArray() ?? [];
    }

    /// <summary>It asks the repository only if the server has tablespaces.</summary>
    public static bool Exist(LocalServer primary, PgBackRest tool)
    {
        string[] oids =
        [
            .. Files.List($"{primary.Data}/pg_tblspc").Select(path => new FileInfo(path))
                .Where(entry => entry.LinkTarget is not null).Select(entry => entry.Name),
        ];
        return oids is [_, ..] && Catalog.Read(tool).Backups is [.., var newest]
            && oids.Except(SavedIn(tool, newest.Label).Select(each => $"{each!["oid"]}")).Any();
    }
}

// Tries in the recovered copy what a restore does after it has dissolved the cluster, when it can
// no longer be undone: the start with the member's libraries and login rules, the caller's login,
// and the change of pgraft's roles.
// Threading: one thread. Failure: CommandException; only the copy has changed.
using System.Text;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal sealed class RestoreRehearsal(
    Journal journal, RestoredCopy copy, Configuration configuration)
{
    // A member can have lost its configuration together with its data directory.
    private bool HasOwnFiles =>
        journal.Progress.Restore!.WasMember && Files.Exists(configuration.MainFile);

    /// <summary>Leaves the copy running.</summary>
    public void Run()
    {
        var saved = copy.ClusterFiles.ReadSettings();
        using var session = LogIn(saved);
        RequireLibraries(saved);
        ClusterRoles.Rehearse(
            session, updates: false,
            "Choose an earlier target, or read the data with \"pgraft restore --copy\".");
    }

    // The port is the member's, because a password file may name it.
    private Session LogIn(Enrollment saved)
    {
        (string, string?)[] settings =
        [
            FileOf("hba_file", saved.Hba), FileOf("ident_file", saved.Ident ?? []),
            ("port", $"{journal.Membership.Member.Port}"),
        ];
        try
        {
            return copy.Reopen(settings);
        }
        catch (CommandException e)
        {
            throw new CommandException(
                ExitCode.Refused, $"pgraft could not log in after the restore: {e.Message}",
                "The login rules must be valid, and admit this superuser: by the method peer, or "
                    + "with the password that it had at the target. Give that in PGPASSWORD, and "
                    + "if the cluster runs, set it there again with ALTER ROLE.",
                e.Detail);
        }
    }

    // A member keeps its own files, and a new host gets those of the backup.
    private (string, string?) FileOf(string setting, byte[] saved)
    {
        if (HasOwnFiles)
        {
            return (setting, configuration.Current(setting));
        }

        string path = $"{copy.ClusterFiles.Directory}/{setting}";
        string text = ConfigText.WithoutOtherFiles(Encoding.Latin1.GetString(saved));
        Files.Write(path, Encoding.Latin1.GetBytes(text), Files.OwnerOnly);
        return (setting, path);
    }

    private void RequireLibraries(Enrollment saved)
    {
        string? needed = HasOwnFiles
            ? configuration.Current(Libraries.Setting)
            : saved.Settings.GetValueOrDefault(Libraries.Setting);
        if (Libraries.OfUser(needed).FirstOrDefault(copy.Preloaded.Missing.Contains) is { } name)
        {
            throw new CommandException(
                ExitCode.Refused, $"the restored server would not start without the library {name}",
                "Install its package on this host.");
        }
    }
}

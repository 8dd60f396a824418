// The copy of the database for join and reinit. It is made and checked as the postmaster's is
// (Rejoin/BaseBackup.cs), but its place is an empty directory, and it brings its settings.
//
// Old data is renamed, and only data that was never used is deleted. The copy goes into a directory
// with a random name, so an interrupted one is removed without a look at anything else. It loses
// its source's identity there, and becomes a data directory with the last entry that moves up.
// Threading: one thread. Failure: CommandException; see Journal.
using System.Security.Cryptography;
using System.Text.RegularExpressions;
using PgRaft.Cli.Cluster;
using PgRaft.Cli.Host;
using PgRaft.Cli.Input;
using PgRaft.Cli.Rejoin;

namespace PgRaft.Cli.Setup;

internal sealed partial class DataCopy(LocalServer server, Installation installation, Output output)
    : IToolRunner
{
    public const string PartialName = "pgraft.partial.";
    public const string OldName = ".old.";

    private readonly UnusedCluster _contents = new(installation);

    /// <summary>Null if the data directory is empty.</summary>
    public OldData? FindOld()
    {
        if (Files.List(server.Data).Length == 0)
        {
            return null;
        }

        if (Files.IsMountPoint(server.Data))
        {
            throw new CommandException(
                ExitCode.Refused, $"\"{server.Data}\" is a mount point, and cannot be set aside",
                "Stop the server, move all out of that directory, and run this again.");
        }

        bool wasMember =
            ConfigText.Filter(Files.Read(server.AutoConf), n => n == "pgraft.role") != "";
        return new(
            $"{server.Data}{OldName}{DateTime.UtcNow:yyyyMMdd-HHmmss}",
            installation.SystemId(server.Data),
            !wasMember && _contents.WhyUsed(server) is null, wasMember);
    }

    public void RequireRoom(Session primary)
    {
        long needed = (long)primary.Value("pg_tablespace_size('pg_default')")!;
        long free = new DriveInfo(Files.NearestExisting(server.Data)).AvailableFreeSpace;
        if (free < needed)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"the database has {TextTable.Size(needed)}, and "
                    + $"{TextTable.Size(free)} are free for it",
                $"Make room for \"{server.Data}\".");
        }
    }

    /// <summary>Takes the journal to <see cref="Stage.Starting"/>.</summary>
    /// <param name="journal">At any stage.</param>
    /// <param name="cluster">Has the primary.</param>
    /// <param name="command">Takes the place of pg_basebackup.</param>
    /// <param name="adapt">Gets the directory of the complete copy.</param>
    public void Run(
        Journal journal, ClusterAccess cluster, CloneCommand? command, Action<string>? adapt = null)
    {
        if (journal.Stage == Stage.Preparing)
        {
            SetAside(journal);
        }

        if (journal.Stage <= Stage.Copying)
        {
            string copy = Copy(journal, cluster, command);
            MakeStandby(copy);
            adapt?.Invoke(copy);
            journal.Enter(Stage.Placing, server);
        }

        if (journal.Stage == Stage.Placing)
        {
            Place($"{server.Data}/{journal.Copy}");
            journal.Enter(Stage.Starting, server);
        }

        // A member may have been promoted by now.
        if (journal is { Stage: Stage.Starting, Verb: "join" })
        {
            RequireCopy(journal);
        }
    }

    public void RequireCopy(Journal journal)
    {
        if (installation.SystemId(server.Data) != journal.SystemId
            || !File.Exists($"{server.Data}/standby.signal"))
        {
            throw new CommandException(
                ExitCode.Refused, $"\"{server.Data}\" is no longer the copy that pgraft has made",
                "It is left as it is. Stop the server, move that data away, and undo the join.");
        }
    }

    public void RemoveUnfinished(Journal journal)
    {
        if (journal.Copy is { Length: > 0 } name && Directory.Exists(server.Data))
        {
            Files.Delete($"{server.Data}/{name}");
        }
    }

    /// <summary>Returns where the old data stays; null = there is none.</summary>
    public string? DisposeOfOld(Journal journal)
    {
        if (journal.Old is not { } old || !Directory.Exists(old.Aside))
        {
            return null;
        }

        // Its configuration may be all that somebody has put into it.
        if (old.IsUnused && server.Config != server.Data && _contents.WhyUsed(old.Aside) is null)
        {
            Files.Delete(old.Aside);
            return null;
        }

        output.Step("Old data", $"{old.Aside}; delete it when you no longer need it");
        return old.Aside;
    }

    private void SetAside(Journal journal)
    {
        if (journal.Old is not { } old || Directory.Exists(old.Aside))
        {
            return;
        }

        if (installation.SystemId(server.Data) != old.SystemId
            || (old.IsUnused && _contents.WhyUsed(server) is not null))
        {
            throw new CommandException(
                ExitCode.Refused,
                $"the data in \"{server.Data}\" has changed since this was begun");
        }

        new ServerControl(server, installation, journal.Launch).Stop();
        Files.Rename(server.Data, old.Aside);
    }

    private string Copy(Journal journal, ClusterAccess cluster, CloneCommand? command)
    {
        using var primary = cluster.OpenPrimary();

        // A pg_basebackup outlives a pgraft that is killed.
        primary.Rows(
            "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE "
                + "application_name = $1",
            journal.Copy);
        RemoveUnfinished(journal);
        if (Files.List(server.Data) is [var entry, ..])
        {
            throw new CommandException(
                ExitCode.Refused, $"\"{entry}\" is in the way",
                "The data directory has to be empty.");
        }

        Files.CreateDirectory(server.Data);
        journal.Copy = PartialName + RandomNumberGenerator.GetHexString(8, lowercase: true);
        journal.Enter(Stage.Copying, server);
        string copy = $"{server.Data}/{journal.Copy}";
        var source = Identify(primary.Server, journal);
        if (command is null)
        {
            output.Step("Copy", $"from {primary.Server}, after a checkpoint there");
            BaseBackup.Take(source, copy, "--progress", "--no-manifest");
        }
        else
        {
            output.Step("Copy", "by the clone command");
            BaseBackup.Restore(source, copy, command);

            // Such a command prepares a recovery of its own, in the directory that it was given.
            File.Delete($"{copy}/recovery.signal");
            Files.Edit($"{copy}/postgresql.auto.conf", text => text.Replace(
                Files.AsBytes(copy), Files.AsBytes(server.Data), StringComparison.Ordinal));
        }

        foreach (string path in Files.List($"{copy}/pg_tblspc").Append(copy))
        {
            Disk.SyncFileSystem(path);
        }

        return copy;
    }

    private Source Identify(Endpoint primary, Journal journal)
    {
        var login = new ConnectionString(
            $"{ReplicationLogin.ConnInfo(server.PasswordFile, primary)} "
                + $"application_name={journal.Copy}");
        var source =
            new Source(this, login, login.To(primary.Host, $"{primary.Port}", journal.Major));
        source.Identify();
        return $"{source.Identity.SystemId}" == journal.SystemId
            ? source
            : throw new CommandException(
                ExitCode.Refused, $"{primary} has another database than this cluster's");
    }

    string IToolRunner.Run(Tool tool)
    {
        var result = Programs.TryRun(
            tool.Path ?? installation.PathOf(tool.Name), tool.Arguments, isProgress: ShowProgress,
            variables: tool.Environment);
        return Programs.Checked(tool.Name, result)
            + (tool.AnswersWithWarnings ? $"\n{result.Errors}" : "");
    }

    private bool ShowProgress(string line)
    {
        var progress = ProgressLine().Match(line);
        if (long.TryParse(progress.Groups[1].Value, out long kilobytes))
        {
            output.Progress("Copy", $"{progress.Groups[2]} % of {TextTable.Size(kilobytes << 10)}");
        }

        return progress.Success || line == "waiting for checkpoint";
    }

    // The source's role stays: with it the server commits nothing, whoever promotes it.
    private void MakeStandby(string copy)
    {
        string model = $"{copy}/PG_VERSION";
        Files.WriteLike(model, $"{copy}/standby.signal", "");
        Files.Edit(
            $"{copy}/postgresql.auto.conf",
            text => ConfigText.Filter(text, n => n == "pgraft.role" || !Enrollment.IsOfOneHost(n)));
        File.Delete($"{copy}/{Configuration.FileName}");

        // A link to a file is not copied, and Debian keeps these elsewhere.
        string[] needed =
            server.Config == server.Data ? ["postgresql.conf", "pg_hba.conf", "pg_ident.conf"] : [];
        foreach (string name in needed.Where(name => !File.Exists($"{copy}/{name}")))
        {
            Files.WriteLike(model, $"{copy}/{name}", "");
        }

        Files.Edit($"{copy}/postgresql.conf", text => ConfigText.Filter(
            ConfigText.WithoutInclude(text),
            name => name is not ("data_directory" or "hba_file" or "ident_file")
                && !name.StartsWith("pgraft.", StringComparison.Ordinal)));
    }

    private void Place(string copy)
    {
        if (!Directory.Exists(copy))
        {
            return;
        }

        File.SetUnixFileMode(server.Data, File.GetUnixFileMode(copy));
        foreach (string entry in Files.List(copy).OrderBy(e => Path.GetFileName(e) == "PG_VERSION"))
        {
            string target = $"{server.Data}/{Path.GetFileName(entry)}";
            Files.Rename(entry, Path.Exists(target)
                ? throw new CommandException(ExitCode.Refused, $"\"{target}\" is in the way")
                : target);
        }

        Files.Delete(copy);
    }

    [GeneratedRegex(@"[0-9]+/([0-9]+) kB \(([0-9]+)%\)")]
    private static partial Regex ProgressLine();
}

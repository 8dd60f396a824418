// The steps with which an operation replaces a server's data: set the old data aside, make a copy,
// and put it in place. The copy is made as the server makes its own (CopyMaker.cs), with WAL
// and tablespaces beside the old ones, and the data directory stays where it is.
//
// The server's own task keeps the directory startable, because the next start continues it. Here
// nothing may start in between, so PG_VERSION leaves first and arrives last. Only data that was
// never used is deleted. The copy goes into a directory with a random name, because a program that
// fills it can outlive a pgraft that is killed.
// Threading: one thread, which works in the data directory. Failure: CommandException; see Runner.
using System.Security.Cryptography;
using System.Text.RegularExpressions;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Steps;

internal sealed partial class DataCopy(Journal journal, Installation installation, Output output)
    : IToolRunner
{
    public const string Copying = "Copying";
    public const string Placing = "Placing";

    // This is above every node id. The copies that a server makes without a command have its node
    // id as their number.
    private const int LeastCopyNumber = 100_000;

    private readonly LocalServer _server = journal.Server;
    private readonly Progress _progress = journal.Progress;

    /// <summary>Whether settings, keys and logs stay in the data directory. Otherwise they are set
    /// aside with the old data, and the copy brings the primary's.</summary>
    public bool KeepsOwnFiles { get; init; }

    private string Partial => $"{_server.Data}/{_progress.Copy}";

    public Places Places => PlacesOf(_server, _progress.CopyNumber);

    /// <summary>Whether the data comes from a member, as a backup does that other tools have made
    /// and restored. Its commits wait for the standbys of that cluster.</summary>
    public static bool IsOfFormerMember(LocalServer server) =>
        ConfigText.Filter(Files.Read(server.AutoConf), name => name == "pgraft.role") != "";

    /// <summary>Describes the data that would be replaced, or returns null if the data directory is
    /// empty. Refuses data that cannot be moved.</summary>
    public static OldData? FindOld(LocalServer server, Installation installation)
    {
        if (Files.Names(server.Data).All(Stays))
        {
            return null;
        }

        Directory.SetCurrentDirectory(server.Data);
        if (new Layout(server.RaftDirectory, PlacesOf(server, null)).FindObstacle() is { } obstacle)
        {
            throw new CommandException(ExitCode.Refused, obstacle);
        }

        bool wasMember = IsOfFormerMember(server);
        string aside = server.Data
            + (Layout.IsMountPoint(server.Data) ? $"/{DataNames.OldWithin}" : DataNames.OldName);
        return new(
            $"{aside}{DateTime.UtcNow:yyyyMMdd-HHmmss}", installation.SystemId(server.Data),
            !wasMember && new UnusedCluster(installation).WhyUsed(server) is null, wasMember);
    }

    public static void RequireRoom(LocalServer server, Session primary) =>
        RequireRoom(server.Data, (long)primary.Value("pg_tablespace_size('pg_default')")!);

    public static void RequireRoom(string directory, long needed, string what = "the database")
    {
        long free = new DriveInfo(Files.NearestExisting(directory)).AvailableFreeSpace;
        if (free < needed)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"{what} has {TextTable.Size(needed)}, and "
                    + $"{TextTable.Size(free)} are free for it",
                $"Make room for \"{directory}\".");
        }
    }

    /// <summary>Fails where <see cref="SetAside"/> would, and leaves the server as it is.</summary>
    public void RehearseSetAside()
    {
        if (_progress.Old is { } old)
        {
            RequireUnchanged(old);
            string trial = Path.ChangeExtension(old.Aside, "pgraft-trial");
            Files.CreateDirectory(trial);
            Files.Delete(trial);
        }
    }

    /// <summary>Stops the server, and leaves a data directory without data.</summary>
    public void SetAside()
    {
        EnterDataDirectory();
        if (_progress.Old is { } old)
        {
            if (!Files.Exists(old.Aside) || _server.Major is not null)
            {
                RequireUnchanged(old);
                Control().Stop();
                Spool.End(_server.Data);
                Files.CreateDirectory(old.Aside);
                File.SetUnixFileMode(old.Aside, File.GetUnixFileMode(_server.Data));
            }

            Exchange.Move(_server.Data, old.Aside, IsReplaced);
        }
    }

    /// <summary>Undoes <see cref="SetAside"/>.</summary>
    public void PutOldBack()
    {
        if (_progress.Old is { } old && Files.Exists(old.Aside))
        {
            EnterDataDirectory();
            File.SetUnixFileMode(_server.Data, File.GetUnixFileMode(old.Aside));
            Exchange.Move(old.Aside, _server.Data, _ => true);
            Files.Delete(old.Aside);
        }

        if (_progress.WasRunning)
        {
            Control().Start();
        }
    }

    /// <param name="cluster">The cluster whose primary is copied.</param>
    /// <param name="options">The user's options. A clone command in them replaces
    /// pg_basebackup.</param>
    public void Copy(ClusterAccess cluster, SetupOptions options)
    {
        var command = options.CloneCommand;
        using var primary = Wait.Get(output, options.StallLimit, cluster.OpenPrimary);
        primary.Rows(
            "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE "
                + "application_name = $1",
            _progress.Copy);
        Discard();
        MakeRoom(primary);
        NameCopy();
        var stored = options.IsFromBackup
            ? RepositoryCopy.Choose(primary, PlanKeys.In(_server.Home), isMember: KeepsOwnFiles)
            : null;
        if (command is null && stored is null)
        {
            output.Step("Copy", $"from {primary.Server}, after a checkpoint there");
        }

        new CopyMaker(Places, Partial, command, Tell)
        {
            Options = ["--progress", "--no-manifest"],
            FromRepository =
                stored is null ? null : maps => stored.Fill(Partial, maps, cluster, output),
        }.Run(Identify(primary.Server), _progress.Old is { } old ? Places.Of(old.Aside) : []);
        Places.Flush(Partial);
        MakeStandby(Partial);
    }

    /// <summary>Saves the names of a new copy's directories, before any of them is made.</summary>
    public void NameCopy()
    {
        _progress.Copy =
            DataNames.PartialName + RandomNumberGenerator.GetHexString(8, lowercase: true);
        _progress.CopyNumber ??= RandomNumberGenerator.GetInt32(LeastCopyNumber, int.MaxValue);
        journal.Save();
    }

    /// <summary>Removes a copy of which nothing is in place.</summary>
    public void Discard()
    {
        if (_progress.Copy is not null && Files.Exists(Partial))
        {
            EnterDataDirectory();
            Places.EmptyUnused(Places.Of(Partial).Where(Places.IsOwnCopy));
            Files.Delete(Partial);
        }
    }

    /// <summary>Takes existing data as the copy that <see cref="Place"/> puts in place. It is
    /// called instead of <see cref="Copy"/>.</summary>
    /// <param name="directory">The directory with that data, such as a restored backup.</param>
    public void Take(string directory)
    {
        MakeStandby(directory);
        Files.Rename(directory, Partial);
    }

    public void Place()
    {
        if (!Files.Exists(Partial))
        {
            return;
        }

        EnterDataDirectory();
        string autoConf = $"{Partial}/{Path.GetFileName(_server.AutoConf)}";
        if (KeepsOwnFiles && Files.Exists(autoConf) && Files.Exists(_server.AutoConf))
        {
            string role = ConfigText.Filter(Files.Read(autoConf), name => name == "pgraft.role");
            Files.Edit(_server.AutoConf, text => ConfigText.Append(
                ConfigText.Filter(text, name => name is not ("pgraft.role" or "primary_conninfo")
                    && !name.StartsWith("recovery_target", StringComparison.Ordinal)),
                role));
        }

        Exchange.Move(Partial, _server.Data, name => !Stays(name)
            && (IsReplaced(name) || !Files.Exists($"{_server.Data}/{name}")));
        Files.Delete(Partial);
    }

    /// <summary>Undoes <see cref="Place"/>, if all files were the copy's. The server is down.
    /// </summary>
    public void TakeBack()
    {
        if (_server.Major is not null || Files.Exists(Partial))
        {
            EnterDataDirectory();
            Files.CreateDirectory(Partial);
            Exchange.Move(_server.Data, Partial, name => name != _progress.Copy && !Stays(name));
        }
    }

    /// <summary>Deletes old data that was never used. Returns where the old data stays, or null if
    /// none is left.</summary>
    public string? DisposeOfOld()
    {
        if (_progress.Old is not { } old || !Files.Exists(old.Aside))
        {
            return null;
        }

        // Unused data is kept if it contains its configuration, because an administrator may have
        // edited that.
        if (old.IsUnused && _server.Config != _server.Data
            && new UnusedCluster(installation).WhyUsed(old.Aside) is null)
        {
            Files.Delete(old.Aside);
            return null;
        }

        output.Step("Old data", $"{old.Aside}; delete it when you no longer need it");
        foreach (var place in Places.Of(old.Aside))
        {
            output.Step(
                "Old data",
                $"its {place.Link} is in {place.Path}" + (Places.IsOfCopy(place)
                    ? ""
                    : "; do not delete the new directories pgraft.* with it"));
        }

        AsideReport.TryPublish(_server);
        return old.Aside;
    }

    string IToolRunner.Run(Tool tool) => installation.Run(tool, ShowProgress);

    private static bool Stays(string name) =>
        name == "lost+found" || name.StartsWith(DataNames.OldWithin, StringComparison.Ordinal)
            || name.StartsWith(DataNames.Unsaved + DataNames.PartialName, StringComparison.Ordinal);

    private static Places PlacesOf(LocalServer server, int? copyNumber) => new(
        server.Data, $"{copyNumber}", name => name.StartsWith("PG_", StringComparison.Ordinal));

    // Whether an entry is replaced with the data. pgraft's marks and the signal files are, because
    // they describe the data that is there.
    private bool IsReplaced(string name) => !Stays(name)
        && (!KeepsOwnFiles || Exchange.IsData(name) || name is "recovery.signal" or "promote"
            || (name.StartsWith("pgraft", StringComparison.Ordinal)
                && Path.GetExtension(name) != ".conf"));

    private ServerControl Control() => new(_server, installation, journal.Membership.Launch);

    private void RequireUnchanged(OldData old)
    {
        if (installation.SystemId(_server.Data) != old.SystemId
            || (old.IsUnused && new UnusedCluster(installation).WhyUsed(_server) is not null))
        {
            throw new CommandException(
                ExitCode.Refused,
                $"the data in \"{_server.Data}\" has changed since this was begun");
        }
    }

    private void EnterDataDirectory()
    {
        if (!Libc.MayWrite(_server.Data))
        {
            Files.CreateDirectory(_server.Data);
        }

        Directory.SetCurrentDirectory(_server.Data);
    }

    private void MakeRoom(Session primary)
    {
        EnterDataDirectory();
        if (Files.Names(_server.Data).Find(IsReplaced) is { } entry)
        {
            throw new CommandException(
                ExitCode.Refused, $"\"{_server.Data}/{entry}\" is in the way", "Move it away.");
        }

        // Release 1.2 moved the server's own files aside too, so an operation that it began gets
        // them back here.
        if (KeepsOwnFiles && _progress.Old is { } old)
        {
            Exchange.Move(old.Aside, _server.Data, name => !Stays(name) && !IsReplaced(name));
        }

        // The copy gets the permissions of the directory, and a new server the primary's.
        if (Files.Names(_server.Data).All(Stays))
        {
            string mode = (string)primary.Value("current_setting('data_directory_mode')")!;
            Disk.SetMode(_server.Data, Convert.ToInt32(mode, 8));
        }
    }

    private Source Identify(Endpoint primary)
    {
        var login = new ConnectionString(
            $"{ReplicationLogin.ConnInfo(_server.PasswordFile, primary)} "
                + $"application_name={_progress.Copy}");
        var source = new Source(
            this, login, login.To(primary.Host, $"{primary.Port}", journal.Membership.Major));
        source.Identify();
        return $"{source.Identity.SystemId}" == journal.Membership.SystemId
            ? source
            : throw new CommandException(
                ExitCode.Refused, $"{primary} has another database than this cluster's");
    }

    // CopyMaker's messages name the setting pgraft.clone_command, but here the command comes from
    // an option.
    private void Tell(string message, string? detail) => output.Step(
        "Copy", message.Replace("pgraft.clone_command", "the clone command")
            + (detail is null ? "" : $". {detail}"));

    private bool ShowProgress(string line)
    {
        var progress = ProgressLine().Match(line);
        if (long.TryParse(progress.Groups[1].Value, out long kilobytes))
        {
            output.Progress("Copy", $"{progress.Groups[2]} % of {TextTable.Size(kilobytes << 10)}");
        }

        return progress.Success || line == "waiting for checkpoint";
    }

    // The copy keeps the source's pgraft.role, with which it commits nothing, whoever promotes it.
    // It also keeps the list of the cluster's settings, to remove those that were unset meanwhile.
    private void MakeStandby(string copy)
    {
        string model = $"{copy}/PG_VERSION";
        Files.WriteLike(model, $"{copy}/standby.signal", "");

        // A clone command prepares a recovery of its own, in the directory that it was given.
        Files.Delete($"{copy}/recovery.signal");
        Files.Edit($"{copy}/postgresql.auto.conf", text => ConfigText.Filter(
            text.Replace(
                Files.AsBytes(copy), Files.AsBytes(_server.Data), StringComparison.Ordinal),
            n => n is "pgraft.role" or "pgraft.shared_settings" || !Enrollment.IsOfOneHost(n)));
        Files.Delete($"{copy}/{Configuration.FileName}");

        // Missing configuration files are created empty. A copy lacks them if they are links on the
        // primary, or if the primary keeps them elsewhere, as Debian does.
        string[] needed = _server.Config == _server.Data
            ? ["postgresql.conf", "pg_hba.conf", "pg_ident.conf"]
            : [];
        foreach (string name in needed.Where(name => !Files.Exists($"{copy}/{name}")))
        {
            Files.WriteLike(model, $"{copy}/{name}", "");
        }

        Files.Edit($"{copy}/postgresql.conf", text => ConfigText.Filter(
            ConfigText.WithoutInclude(text),
            name => name is not ("data_directory" or "hba_file" or "ident_file")
                && !name.StartsWith("pgraft.", StringComparison.Ordinal)));
    }

    [GeneratedRegex(@"[0-9]+/([0-9]+) kB \(([0-9]+)%\)")]
    private static partial Regex ProgressLine();
}

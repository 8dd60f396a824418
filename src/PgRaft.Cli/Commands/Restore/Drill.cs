// pgraft restore --copy and pgraft backup verify. Both restore a backup as a single server that is
// no member (RestoredCopy.cs), to read rows from it or to check it. Neither writes to the
// repository.
// Threading: one thread, and the handler of a signal. Failure: CommandException. A copy that is not
// complete is removed at once, or after SIGKILL by the next run.
using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class Drill(PgBackRest tool, Output output)
{
    private const int Quit = 3;
    private const int Terminate = 15;

    private readonly Lock _removing = new();
    private volatile RestoredCopy? _running;

    /// <summary>Gets the bytes that the copy still needs, and says why it must not be made on this
    /// host now. That is no failure of the backups.</summary>
    public Func<long, string?> FindObstacle { get; init; } = _ => null;

    /// <summary>Removes the copy of a test that was killed, unless another test runs.</summary>
    public static void RemoveLeftovers(LocalServer server, Output output)
    {
        string directory = $"{server.Home}/{MemberFiles.Verify}";
        using var exclusive = Files.Exists(directory) ? TryLock(server) : null;
        if (exclusive is not null)
        {
            var unused = PgBackRest.Of(server, program: "");
            var installation = Installation.Find(server, server.Major!.Value);
            new Drill(unused, output)
                .RemoveEarlier(directory, new(directory, unused, installation, output));
        }
    }

    /// <summary>Removes the copy from another thread, which must then end the process. Returns
    /// false if no copy is being made.</summary>
    public bool Abandon()
    {
        if (_running is not { } copy || !_removing.TryEnter())
        {
            return false;
        }

        RemoveAtOnce(copy);
        return true;
    }

    /// <summary>pgraft restore --copy.</summary>
    /// <param name="target">Where the copy is to be; that directory must be empty or missing. The
    /// copy is made beside it, and is then renamed.</param>
    /// <param name="wish">Which backup is restored, and up to which target.</param>
    public ExitCode Copy(LocalServer target, RecoveryWish wish)
    {
        if (Files.Names(target.Data) is [_, ..] || target.DebianName is not null
            || Files.Exists(target.Home)
            || (Files.Exists(target.Data) && Files.IsMountPoint(target.Data)))
        {
            throw new CommandException(
                ExitCode.Refused, $"\"{target.Data}\" is in use, or is a mount point",
                "Name a new directory for the copy with -D.");
        }

        string partial = $"{target.Data}.pgraft-partial";
        var (result, installation) = Restore(partial, null, wish, copy =>
        {
            copy.Detach();
            using var whole = _removing.EnterScope();
            Files.Delete(target.Data);
            Files.Rename(partial, target.Data);
        });
        new RestoredCopy(target.Data, tool, installation, output).Control.Start();
        string asUser = Owner.Assumed is { } owner ? $"sudo -u {owner.Name} " : "";
        result["directory"] = target.Data;
        output.Result(result, $"""
            The copy runs, and has {RestoredCopy.TextOf(result)}.
            To read it: {asUser}psql -h {target.Data} -p 5432 -d postgres
            To end it: {asUser}{installation.PathOf("pg_ctl")} -D {target.Data} stop
            Then delete that directory.
            """);
        return ExitCode.Done;
    }

    /// <summary>pgraft backup verify.</summary>
    /// <param name="cluster">The cluster of this host's member. Its primary records the
    /// result.</param>
    public ExitCode Verify(ClusterAccess cluster)
    {
        using var exclusive = TryLock(cluster.Server)
            ?? throw new CommandException(
                ExitCode.Refused, "another backup is being verified", "Wait for its end.");
        string directory = $"{cluster.Server.Home}/{MemberFiles.Verify}";
        var clock = Stopwatch.StartNew();
        JsonObject result;
        try
        {
            (result, _) = Restore(directory, cluster.Server, OwnLatest(cluster), copy =>
            {
                output.Step("Check", "every table and index of every database");
                copy.Check();
            });
        }
        catch (Exception e)
            when (e is IOException or CommandException { Code: not ExitCode.Refused })
        {
            RequireNoObstacle(bytes: 0);
            Record(cluster, e.Message);
            throw;
        }

        int seconds = (int)Math.Ceiling(clock.Elapsed.TotalSeconds);
        result["seconds"] = seconds;
        Record(cluster, null, ("proven_at", PlanStore.Now), ("proof_seconds", $"{seconds}"));
        output.Result(result, $"The backups restore, with {RestoredCopy.TextOf(result)}.");
        return ExitCode.Done;
    }

    private static FileStream? TryLock(LocalServer server)
    {
        Files.CreateDirectory(PgBackRest.DirectoryOf(server));
        return FileLock.TryTake($"{PgBackRest.DirectoryOf(server)}/verify.lock");
    }

    // Another cluster may have written to the repository. Release 1.3 has named no generation.
    private RecoveryWish OwnLatest(ClusterAccess cluster) =>
        GenerationId.InServerList(cluster.ServerList) is { } own
        && Catalog.Read(tool).Backups.Any(backup => backup.Origin?.Generation == own)
            ? RecoveryWish.Latest with { Generation = own.Text }
            : RecoveryWish.Latest;

    private void RequireNoObstacle(long bytes)
    {
        if (FindObstacle(bytes) is { } obstacle)
        {
            throw new CommandException(ExitCode.Refused, obstacle);
        }
    }

    private void Record(ClusterAccess cluster, string? failure, params (string, string?)[] proof)
    {
        try
        {
            using var primary = cluster.OpenPrimary();
            PlanStore.Of(primary).Note(
            [
                ("verified_at", PlanStore.Now), ("verify_failure", failure),
                ("verify_obstacle", null), .. proof,
            ]);
        }
        catch (CommandException e)
        {
            output.Step("Warning", $"the result is not recorded: {e.Message}");
        }
    }

    // Restores into the directory, and calls "use" while the server runs. Whatever is left in the
    // directory afterwards is removed.
    private (JsonObject Result, Installation Installation) Restore(
        string directory, LocalServer? member, RecoveryWish wish, Action<RestoredCopy> use)
    {
        var (catalog, recovery) = wish.In(tool, output);
        var installation = Installation.Find(new(directory, directory), catalog.Major);
        var copy = new RestoredCopy(directory, tool, installation, output)
        {
            Beside = member ?? Array.Find(
                ServerFinder.All(), found => installation.SystemId(found.Data) == catalog.SystemId),
        };
        RemoveEarlier(directory, copy);
        long bytes = catalog.Choose(recovery.Label, null).Bytes;
        RequireNoObstacle(bytes);
        DataCopy.RequireRoom(directory, bytes);
        Terminal.Outlive();
        using var interrupt = RemoveOn(PosixSignal.SIGINT, copy);
        using var terminate = RemoveOn(PosixSignal.SIGTERM, copy);
        try
        {
            _running = copy;
            copy.Fetch(recovery);
            var result = copy.Replay(recovery, keepsWal: false);
            use(copy);
            return (result, installation);
        }
        finally
        {
            lock (_removing)
            {
                _running = null;
                copy.Remove();
            }
        }
    }

    private PosixSignalRegistration RemoveOn(PosixSignal signal, RestoredCopy copy) =>
        PosixSignalRegistration.Create(signal, _ =>
        {
            _removing.Enter();
            RemoveAtOnce(copy);
        });

    // The caller keeps the lock until the process ends, so that the command does not record the end
    // of its server as a failure of the backup.
    private void RemoveAtOnce(RestoredCopy copy)
    {
        try
        {
            Owner.AsOwner(() =>
            {
                EndPrograms([.. Processes.ChildrenOf(Environment.ProcessId)], copy);
                copy.Remove();
                return true;
            });
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            output.Step("Warning", $"the copy stays until the next run: {e.Message}");
        }
    }

    // SIGKILL leaves pgBackRest at work on the copy, or the copy's server.
    private void RemoveEarlier(string directory, RestoredCopy copy)
    {
        bool Restores(int pid) => Processes.TitleOf(pid) is var title
            && title.Contains($" --stanza={PgBackRest.Stanza} ")
            && title.Contains($" --pg1-path={directory} --set=");

        if (Files.Exists(directory))
        {
            EndPrograms([.. Processes.All().Where(Restores)], copy);
        }

        copy.Remove();
    }

    // pg_ctl is left to finish, so that the server which it starts can be found and stopped. This
    // thread starts no pg_ctl itself, because the command's thread would be root meanwhile.
    private void EndPrograms(int[] programs, RestoredCopy copy)
    {
        foreach (int pid in programs.Where(pid => !Processes.TitleOf(pid).Contains("/pg_ctl ")))
        {
            _ = Libc.kill(pid, Terminate);
        }

        Wait.For(output, Wait.Settling, () => programs.Any(pid => Processes.StartOf(pid) != null)
            ? "a program still works on the copy"
            : null);
        if (copy.Postmaster is { } postmaster)
        {
            _ = Libc.kill(postmaster, Quit);
            Wait.For(output, Wait.Settling, () => copy.Postmaster is null ? null : "it stops");
        }
    }
}

// Runs pgBackRest's backup, and shows its progress on every host.
//
// The primary's host renews a record of the cluster while the backup runs. It does so by the clock,
// because pgBackRest reports nothing during a large file, and a record that is no longer renewed
// must mean that its backup was killed.
// Threading: a second thread writes or reads the record; it starts no program. Failure: the
// backup's own; without the record only the progress is missing.
using System.Diagnostics;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Jobs;

internal sealed class RunningBackup(LocalServer server)
{
    /// <summary>The task's answer is that of <see cref="TellVersion"/>.</summary>
    public const string VersionTask = "pgbackrest-version";

    private const string Name = "backup/running";
    private const string NotInstalled = "none";
    private const int FreshMs = 60_000;

    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    /// <summary>Returns null unless a backup is known to run.</summary>
    public static JsonObject? Read(Session session) =>
        session.MayCall("pgraft.get_records") && Records.Of(session)?.Find(Name) is { } record
            ? Parse(record.Value, DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() - record.ChangedMs)
            : null;

    public static JsonObject? Parse(string record, long ageMs) =>
        ageMs < FreshMs && record.Split() is [var first, var second, var third, ..]
        && int.TryParse(first, out int repo) && int.TryParse(second, out int percent)
            ? new()
            {
                ["repository"] = repo,
                ["percent"] = percent,
                ["seconds_left"] = long.TryParse(third, out long left) ? left : null,
            }
            : null;

    public static string[] LinesOf(JsonNode? running) =>
        running is null ? [] : [$"A backup is running: {TextOf(running)}."];

    /// <summary>Shows the progress until it is disposed of. The caller prints nothing
    /// meanwhile.</summary>
    public static IDisposable Show(ClusterAccess cluster, Output output)
    {
        var primary = cluster.OpenPrimary();
        return new Repeated(Second, primary.Dispose, () =>
        {
            if (Read(primary) is { } running)
            {
                output.Progress("Backup", TextOf(running));
            }
        });
    }

    /// <summary>Returns the processes of pgBackRest that back this member up.</summary>
    public int[] FindProcesses() =>
    [
        .. Processes.All().Where(pid => Processes.TitleOf(pid) is var title
            && title.Contains($" --config={PgBackRest.DirectoryOf(server)}/")
            && title.Contains(" backup --type=")
            && Files.IsSameFile($"/proc/{pid}/root{server.Home}", server.Home)),
    ];

    /// <summary>Ends the backup, also that to a second repository after it, and returns the lock.
    /// pgBackRest continues or removes it at its next run.</summary>
    public FileStream Interrupt(Output output) => Wait.Get(output, TimeSpan.FromMinutes(2), () =>
    {
        const int Terminate = 15;
        Array.ForEach(FindProcesses(), pid => _ = Libc.kill(pid, Terminate));
        return new BackupRun(server).TryLock()
            ?? throw new CommandException(ExitCode.Unavailable, "the backup ends");
    });

    public string TellVersion()
    {
        using var local = HostLogin.Open(server);
        var tool = PgBackRest.Of(server, BackupPlan.Require(server, local).Program);
        return File.Exists(tool.Program) ? $"{tool.Version}" : NotInstalled;
    }

    /// <param name="tool">It is configured for this host's server, which is the primary.</param>
    /// <param name="arguments">The command "backup" with its options.</param>
    public void Run(PgBackRest tool, string[] arguments)
    {
        string[] blocks = tool.Tuning.WantsBlocks(tool.Repo) && tool.Version >= Tuning.WithBlocks
            && CanAllRestoreBlocks()
            ? [$"--repo{tool.Repo}-block"]
            : [];
        var (clock, text, isNoted) = (Stopwatch.StartNew(), $"{tool.Repo} 0 -", false);
        void Take(double done) => Volatile.Write(
            ref text,
            $"{tool.Repo} {(int)(done * 100)} "
                + (Estimate.SecondsLeft(done, clock.Elapsed) is { } left ? $"{left:0}" : "-"));

        void Note(string? value)
        {
            isNoted = true;
            using var local = HostLogin.Open(server);
            _ = value is null
                ? Records.Of(local)?.Delete(Name, expected: null)
                : Records.Of(local)?.Set(Name, expected: null, value) is not null;
        }

        void End()
        {
            if (isNoted)
            {
                Note(null);
            }
        }

        using var notes = new Repeated(10 * Second, End, () => Note(Volatile.Read(ref text)));
        (tool with { Progress = Take }).Run([.. arguments, .. blocks]);
    }

    private static string TextOf(JsonNode running) =>
        Estimate.TextOf((int)running["percent"]! / 100.0, (long?)running["seconds_left"])
        + ((int)running["repository"]! == 1 ? "" : ", for the second repository");

    // The hosts are asked before each backup, because one with an older version may have joined.
    private bool CanAllRestoreBlocks()
    {
        var cluster = new ClusterAccess(server, new(isJson: false));
        bool CanRestore(MemberRow member)
        {
            using var session = member.Server is null
                ? null
                : cluster.Login?.Open(member.Server, Session.Brief);
            session?.Seconds = Session.Patient;
            string? answer = session is null ? null : HostTask.Run(session, VersionTask, "");
            return answer == NotInstalled
                || (Version.TryParse(answer, out var version) && version >= Tuning.WithBlocks);
        }

        try
        {
            using var local = HostLogin.Open(server);
            return cluster.Members(local).Where(m => m.Role != "witness").All(CanRestore);
        }
        catch (CommandException)
        {
            return false;
        }
    }

    private sealed class Repeated : IDisposable
    {
        private readonly ManualResetEventSlim _isOver = new();
        private readonly Thread _thread;

        public Repeated(TimeSpan every, Action end, Action work)
        {
            _thread = new(() =>
            {
                for (var pause = 2 * Second; !_isOver.Wait(pause); pause = every)
                {
                    Try(work);
                }

                Try(end);
            });
            _thread.Start();
        }

        public void Dispose()
        {
            _isOver.Set();
            _thread.Join();
            _isOver.Dispose();
        }

        private static void Try(Action work)
        {
            try
            {
                work();
            }
            catch (Exception)
            {
                // No failure of this thread may end the process, and with it the backup.
            }
        }
    }
}

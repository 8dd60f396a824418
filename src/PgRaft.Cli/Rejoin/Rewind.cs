// Gives a server whose WAL has diverged the primary's history, with pg_rewind.
//
// pg_rewind cannot be repeated once it was cut short, and on its way it empties the server's
// settings, without which the next start would not load pgraft. So the data is set aside first, and
// comes back when it is whole.
// Threading: one thread. Failure: IOException; what the task is next says how to go on.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Rejoin;

internal sealed class Rewind(TaskSettings settings, IToolRunner runner, Places places)
{
    /// <summary>In the backup_label of data that was rewound.</summary>
    public const string Label = "\nBACKUP METHOD: pg_rewind\n";

    private const string Target = Exchange.Old;

    // pg_rewind reads that WAL.
    private const string KeepAllWal = "--wal_keep_size=1000000000";

    // Then the data is copied. Fewer than the tries after which the task is given up.
    private const int MostRecoveries = 3;

    private readonly Exchange _exchange = new(places);
    private int _failedRecoveries;

    /// <summary>A dry run fails without harm. If the primary was there all the while, it would fail
    /// again: the WAL back to the last common checkpoint is gone, as a rule.</summary>
    public TaskStage Prepare(Source source)
    {
        if (!ServerLog.Try(FinishRecovery))
        {
            return ++_failedRecoveries >= MostRecoveries ? TaskStage.Clone : TaskStage.Rewind;
        }

        if (ServerLog.Try(() => source.Run(ToolFor(source, settings.Data, "--dry-run"))))
        {
            _exchange.CreateStub();
            return TaskStage.Aside;
        }

        source.Query("SELECT 1");
        return TaskStage.Clone;
    }

    /// <summary>With the data set aside, which is the copy afterwards.</summary>
    public void Run(Source source)
    {
        // pg_rewind takes the permissions of new files from it; release 1.1 closed it to the group.
        Disk.SetMode(Target, Disk.OwnDirectoryMode());
        var own = places.Of(".");
        own.ForEach(place => places.Isolate(Target, place));

        // One that is cut short costs a whole copy, so a request to stop waits for it.
        source.Run(ToolFor(source, Target) with { MustFinish = true });
        source.RequireOwn(Target);
        RemoveDivergedWal(source.ReadControl(Target));
        own.ForEach(place => places.Restore(Target, place));
        Disk.Remove(Exchange.Copy);
        Disk.Rename(Target, Exchange.Copy);
        _exchange.Seal();
    }

    private static Tool ToolFor(Source source, string target, params string[] options) => new(
        "pg_rewind",
        [
            $"--target-pgdata={target}", $"--source-server={source.ConnInfo} dbname=postgres",
            "--no-ensure-shutdown", "--no-sync", .. options,
        ]);

    // pg_rewind wants a data directory that was shut down in order. After the end of all children
    // it was not, so a single-user server, which refuses to be a standby, finishes recovery. It
    // writes its settings to the control file, wal_log_hints among them.
    private void FinishRecovery()
    {
        if (ControlFile.Read(runner, ".") is { IsShutDown: true })
        {
            return;
        }

        Disk.Remove("standby.signal");
        runner.Run(new(
            "postgres",
            [
                "--single", "-D", settings.Data, .. settings.Options,
                $"--config_file={settings.ConfigFile}", $"--data_directory={settings.Data}",
                "--recovery_init_sync_method=syncfs", KeepAllWal, "template1",
            ])
        {
            // With that it takes the postmaster's lock file for a stale one.
            Environment = [$"PG_GRANDPARENT_PID={settings.Postmaster}"],
        });
    }

    // Nothing that has diverged may be replayed.
    private static void RemoveDivergedWal(ControlFile? control)
    {
        if (control is not { RecoveryTimeline: > 0 and var newest })
        {
            throw new IOException("pg_rewind has taken the two timelines for the same");
        }

        // pg_rewind keeps the segment in which this server has left the primary's timeline, under
        // the number of its own. The next primary may use that number, and this server would then
        // replay its old WAL for the new.
        foreach (string name in Files.Names($"{Target}/{Wal.Directory}"))
        {
            if (Wal.TimelineOf(name) > newest)
            {
                Disk.Remove($"{Target}/{Wal.Directory}/{name}");
            }
        }

        var history = Wal.ReadHistory(Target, newest);
        for (int i = 0; i < history.Length; i++)
        {
            CutAtFork(control, history[i], i + 1 < history.Length ? history[i + 1].Ended : newest);
        }
    }

    // Where a timeline ends, PostgreSQL reads the next one's segment. If the primary had removed
    // that, it would read this server's own, and replay what has diverged. So that segment becomes
    // the next timeline's, as if it had been streamed up to the fork. The rest comes from an
    // archive, or the member finds that it is gone, and copies the data.
    private static void CutAtFork(ControlFile control, Fork fork, uint next)
    {
        ulong size = control.SegmentBytes;
        string SegmentOf(uint timeline) => Wal.SegmentPath(Target, timeline, fork.Lsn, size);

        if (!Files.Exists(SegmentOf(fork.Ended)))
        {
            return;
        }

        for (uint later = next; later <= control.RecoveryTimeline; later++)
        {
            if (Files.Exists(SegmentOf(later)))
            {
                return;
            }
        }

        Disk.ZeroFrom(SegmentOf(fork.Ended), (long)(fork.Lsn % size), (long)size);
        Disk.Rename(SegmentOf(fork.Ended), SegmentOf(next));
    }
}

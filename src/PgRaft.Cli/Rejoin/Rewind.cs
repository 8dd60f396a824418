// Gives a server whose WAL has diverged the primary's history, with pg_rewind.
//
// pg_rewind cannot be repeated once it was cut short, and on its way it empties the server's
// settings, without which the next start would not load pgraft. So the data is set aside first, and
// comes back when it is whole.
//
// A rewind should cost what has diverged. So the primary shows pg_rewind neither the WAL that both
// have (CommonWal.cs) nor files that are no data, and the dry run ends before it fetches anything.
// Where a rewind would still fetch more than a copy, the data is copied.
// Threading: one thread. Failure: IOException; what the task is next says how to go on.
using System.Globalization;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Rejoin;

internal sealed partial class Rewind(
    TaskSettings settings, IToolRunner runner, Places places, TaskProgress progress)
{
    /// <summary>In the backup_label of data that was rewound.</summary>
    public const string Label = "\nBACKUP METHOD: pg_rewind\n";

    private const string Target = Exchange.Old;

    // pg_rewind reads that WAL.
    private const string KeepAllWal = "--wal_keep_size=1000000000";

    // Then the data is copied. Fewer than the tries after which the task is given up.
    private const int MostRecoveries = 3;

    // A rewind that fetches less is over in seconds, and needs no room for a second copy.
    private const long SmallMegabytes = 256;

    // It stays in the list, so that pg_rewind refuses where it should (rewind_guard.c).
    private const string Guard = "pgraft_refuses_pg_rewind";

    private readonly Exchange _exchange = new(places);
    private int _failedRecoveries;
    private bool _mayPreferCopy = true;

    /// <summary>The data could be rewound, but a copy costs less.</summary>
    public bool PrefersCopy { get; private set; }

    /// <summary>A dry run fails without harm. If the primary was there all the while, it would fail
    /// again: the WAL back to the last common checkpoint is gone, as a rule.</summary>
    public TaskStage Prepare(Source source)
    {
        progress.Show("finishing its recovery");
        if (!ServerLog.Try(FinishRecovery))
        {
            return ++_failedRecoveries >= MostRecoveries ? TaskStage.Clone : TaskStage.Rewind;
        }

        progress.Begin("being compared with the primary, for a rewind", "reading its WAL");
        if (!ServerLog.Try(() => RunDry(source)))
        {
            source.Query("SELECT 1");
            return TaskStage.Clone;
        }

        if (PrefersCopy)
        {
            ServerLog.Write("a rewind would fetch more than a copy, so the data is copied");
            return TaskStage.Clone;
        }

        _exchange.CreateStub();
        return TaskStage.Aside;
    }

    /// <summary>After a copy that has failed.</summary>
    public void StopPreferringCopy() => (PrefersCopy, _mayPreferCopy) = (false, false);

    /// <summary>With the data set aside, which is the copy afterwards.</summary>
    public void Run(Source source)
    {
        progress.Show("reading its WAL");

        // pg_rewind takes the permissions of new files from it; release 1.1 closed it to the group.
        Disk.SetMode(Target, Disk.OwnDirectoryMode());
        var own = places.Of(".");
        own.ForEach(place => places.Isolate(Target, place));
        RunKeepingWal(source, shelter: own.Find(place => place.IsWal)?.Path ?? Exchange.Copy);
        source.RequireOwn(Target);
        RemoveDivergedWal(source.ReadControl(Target));
        own.ForEach(place => places.Restore(Target, place));
        Disk.Remove(Exchange.Copy);
        Disk.Rename(Target, Exchange.Copy);
        progress.Show("flushing the data");
        _exchange.Seal();
    }

    // Null = the primary lists all of its files.
    private static CommonWal? FindCommonWal(Source source, string data) =>
        source.AskFiltersListing() && source.ReadControl(data) is { } control
            ? new(
                CommonWal.LineOf(Wal.ReadHistory(data, control.Timeline), control.Timeline),
                CommonWal.LineOf(source.History, source.Identity.Timeline), control.SegmentBytes)
            : null;

    private static Tool ToolFor(
        Source source, string target, CommonWal? common, params string[] options)
    {
        string connInfo = common is null ? source.ConnInfo : ConnectionString.WithOption(
            source.ConnInfo,
            $"pgraft.rewind_listing={common.FirstOther},{Guard},"
                + string.Join(',', Files.Names(target).Where(Exchange.IsData)));
        return new(
            "pg_rewind",
            [
                $"--target-pgdata={target}", $"--source-server={connInfo} dbname=postgres",
                "--no-ensure-shutdown", "--no-sync", "--progress", .. options,
            ])
        {
            Environment = ["LC_ALL=C"],
        };
    }

    // pg_rewind prints its estimate after all of its checks. An unfiltered list may still have a
    // file that the primary cannot read, so then the dry run goes on, and all is fetched twice.
    private void RunDry(Source source)
    {
        var common = FindCommonWal(source, ".");
        bool HasSaidEnough(string line)
        {
            if (Estimate().Match(line) is not { Success: true } estimate)
            {
                return false;
            }

            long Megabytes(int group) =>
                long.Parse(estimate.Groups[group].Value, CultureInfo.InvariantCulture);

            _ = ServerLog.Try(() => PrefersCopy = _mayPreferCopy
                && IsCopyCheaper(Megabytes(1) * (common is null ? 2 : 1), Megabytes(2)));
            return PrefersCopy || common is not null;
        }

        PrefersCopy = false;
        source.Run(
            ToolFor(source, settings.Data, common, "--dry-run") with
            {
                HasSaidEnough = HasSaidEnough,
            });
    }

    // A copy is about as large as this server's tables, and needs room beside them.
    private bool IsCopyCheaper(long fetchedMegabytes, long listedMegabytes)
    {
        var own = places.Of(".");
        string[] tables =
        [
            "base",
            .. own.Where(p => !p.IsWal).Select(p => $"{p.Path}/{settings.TablespaceEntry}"),
        ];
        return fetchedMegabytes > SmallMegabytes && fetchedMegabytes > tables.Sum(Disk.SizeOf) >> 20
            && own.Select(place => place.Path).Append(settings.Data)
                .All(path => new DriveInfo(path).AvailableFreeSpace >> 20 > listedMegabytes);
    }

    private void RunKeepingWal(Source source, string shelter)
    {
        const string OwnWal = $"{Target}/{Wal.Directory}";
        var common = FindCommonWal(source, Target);
        common = common?.TryKeep(OwnWal, shelter) == true ? common : null;

        // One that is cut short costs a whole copy, so a request to stop waits for it.
        source.Run(ToolFor(source, Target, common) with { MustFinish = true });
        common?.PutBack(OwnWal, shelter);
        if (common is not null && !settings.HasRestoreCommand
            && common.LacksStart(Files.Read($"{Target}/backup_label"), Files.Names(OwnWal)))
        {
            throw new IOException("the WAL with which the last common checkpoint begins is gone");
        }
    }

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

    [GeneratedRegex(@"need to copy ([0-9]{1,15}) MB \(total source .* is ([0-9]{1,15}) MB\)")]
    private static partial Regex Estimate();
}

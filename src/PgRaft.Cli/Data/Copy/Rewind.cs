// Gives a server whose WAL has diverged the primary's history, with pg_rewind.
//
// pg_rewind cannot be repeated once it was interrupted, and while it runs it empties the server's
// settings, without which the next start would not load pgraft. So the data is set aside first, and
// comes back when it is complete.
//
// A rewind should cost only as much as has diverged. So the primary shows pg_rewind neither the WAL
// that both have (CommonWal.cs) nor files that are not data, and the dry run ends before it fetches
// anything. Where a rewind would still fetch more than a copy, or more WAL than fits, the data is
// copied.
// Threading: one thread. Failure: IOException; the task's stage decides how the work continues.
using System.Globalization;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

internal sealed partial class Rewind(
    TaskSettings settings, IToolRunner runner, TaskRepository repository, Places places,
    TaskProgress progress)
{
    /// <summary>This line is in the backup_label of data that was rewound.</summary>
    public const string Label = "\nBACKUP METHOD: pg_rewind\n";

    /// <summary>A rewind that fetches less is over in seconds, and needs no room for a second
    /// copy.</summary>
    public const long SmallMegabytes = 256;

    private const string Target = Exchange.Old;
    private const string OwnWal = $"{Target}/{Wal.Directory}";

    // The single-user server must remove no WAL, because pg_rewind reads it.
    private const string KeepAllWal = "--wal_keep_size=1000000000";

    // After so many failed recoveries the data is copied. The number must stay below the tries
    // after which the task is given up.
    private const int MostRecoveries = 3;

    // This file stays in the primary's list, so that pg_rewind still refuses where it should
    // (rewind_guard.c).
    private const string Guard = "pgraft_refuses_pg_rewind";

    private readonly Exchange _exchange = new(places);
    private int _failedRecoveries;
    private bool _mayPreferCopy = true;
    private bool? _wasPrimary;

    /// <summary>The data could be rewound, but a copy costs less.</summary>
    public bool PrefersCopy { get; private set; }

    /// <summary>The data could be rewound, but the primary's WAL does not fit.</summary>
    public bool LacksRoom { get; private set; }

    /// <summary>Tries a dry run, whose failure does no harm. If the primary still answers
    /// afterwards, the rewind would fail again, so the data is copied. The usual cause is that the
    /// WAL back to the last common checkpoint is gone.</summary>
    public TaskStage Prepare(Source source)
    {
        progress.Show("finishing its recovery");
        if (!ServerLog.Try(FinishRecovery))
        {
            return ++_failedRecoveries >= MostRecoveries ? TaskStage.Clone : TaskStage.Rewind;
        }

        progress.Begin("being compared with the primary, for a rewind", "reading its WAL");
        var missing = new MissingWal(repository, places, progress);
        if (!ServerLog.Try(() => RunDryWithWal(source, missing)))
        {
            missing.Remove();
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

    /// <summary>It is called when a copy has failed, so that the data is rewound after
    /// all.</summary>
    public void StopPreferringCopy() => (PrefersCopy, _mayPreferCopy) = (false, false);

    /// <summary>Rewinds the data that was set aside, and makes the result the copy that is put in
    /// place.</summary>
    public void Run(Source source)
    {
        progress.Show("reading its WAL");

        // pg_rewind takes the permissions of new files from this directory, which release 1.1 made
        // inaccessible to the group.
        Disk.SetMode(Target, Disk.OwnDirectoryMode());
        var own = places.Of(".");
        own.ForEach(place => places.Isolate(Target, place));
        var before = Files.Names(OwnWal);
        try
        {
            RunKeepingWal(source, shelter: own.Find(place => place.IsWal)?.Path ?? Exchange.Copy);
            source.RequireOwn(Target);
            RemoveDivergedWal(source.ReadControl(Target));
        }
        catch
        {
            // The WAL that it has fetched may have filled a disk on which the copy needs room.
            foreach (string name in Files.Names(OwnWal).Except(before))
            {
                _ = ServerLog.Try(() => Disk.Remove($"{OwnWal}/{name}"));
            }

            throw;
        }

        own.ForEach(place => places.Restore(Target, place));
        Disk.Remove(Exchange.Copy);
        Disk.Rename(Target, Exchange.Copy);
        progress.Show("flushing the data");
        _exchange.Seal();
    }

    // Returns null if the primary cannot filter its list of files.
    private static CommonWal? FindCommonWal(Source source, string data) =>
        source.AskFiltersListing() && source.ReadControl(data) is { } control
            ? new(
                CommonWal.LineOf(data, control),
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

    // Each repetition has a segment that the one before has lacked.
    private void RunDryWithWal(Source source, MissingWal missing)
    {
        try
        {
            RunDry(source);
        }
        catch (ToolException e)
        {
            if (!missing.TryFetch(source, e.Cause))
            {
                throw;
            }

            RunDryWithWal(source, missing);
        }
    }

    // pg_rewind prints its estimate after all of its checks, so the dry run can end there. But an
    // unfiltered list may have a file that the primary cannot read. In that case the dry run
    // continues, and everything is fetched twice.
    private void RunDry(Source source)
    {
        var common = FindCommonWal(source, ".");
        ulong? checkpointLsn = null;
        bool HasSaidEnough(string line)
        {
            checkpointLsn ??= Wal.ParseLsn(Checkpoint().Match(line).Groups[1].Value);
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
        if (common is not null && !PrefersCopy)
        {
            RequireRoomForWal(source, common);
        }

        bool wasStandby = _wasPrimary != true || common is { IsPromotedAfterFork: true };
        if (checkpointLsn is { } lsn && wasStandby && !PrefersCopy)
        {
            StaleHints.RequireNone(source, lsn);
        }
    }

    // A rewind that fills the disk ruins the data, and a copy needs only the WAL of its own
    // duration. On a disk that has tables too, the rewind may make room by removing dropped ones.
    private void RequireRoomForWal(Source source, CommonWal common)
    {
        string wal = Libc.RealPath(Wal.Directory);
        if (places.Of(".").Where(place => !place.IsWal).Select(place => place.Path).Append(".")
            .Any(tables => Libc.Stat(tables).Device == Libc.Stat(wal).Device))
        {
            return;
        }

        string position = string.Concat(source.Query(
            "SELECT pg_catalog.pg_current_wal_insert_lsn() "
            + "WHERE NOT pg_catalog.pg_is_in_recovery()"));
        long needed = common.GrowthBytes(
            Files.Names(wal), source.ListWal(), Wal.ParseLsn(position) ?? 0);
        if (Disk.FreeBytesIfBelow(wal, needed) is { } free)
        {
            LacksRoom = true;
            throw new IOException(
                $"a rewind needs {TextTable.Size(needed)} for the primary's WAL, and "
                + $"{TextTable.Size(free)} are free in pg_wal");
        }
    }

    // A copy is about as large as this server's tables, and needs room beside them.
    private bool IsCopyCheaper(long fetchedMegabytes, long listedMegabytes) =>
        fetchedMegabytes > SmallMegabytes && fetchedMegabytes > places.SizeOfTables() >> 20
        && places.Of(".").Select(place => place.Path).Append(settings.Data)
            .All(path => new DriveInfo(path).AvailableFreeSpace >> 20 > listedMegabytes);

    private void RunKeepingWal(Source source, string shelter)
    {
        var common = FindCommonWal(source, Target);
        common = common?.TryKeep(OwnWal, shelter) == true ? common : null;

        // An interrupted rewind costs a whole copy, so a request to stop waits for its end.
        source.Run(ToolFor(source, Target, common) with { MustFinish = true });
        common?.PutBack(OwnWal, shelter);
        if (common is not null && !settings.HasRestoreCommand
            && common.LacksStart(Files.Read($"{Target}/backup_label"), Files.Names(OwnWal)))
        {
            throw new IOException("the WAL with which the last common checkpoint begins is gone");
        }
    }

    // pg_rewind needs a data directory that was shut down cleanly. It was not if the postmaster has
    // ended all its children, so a single-user server finishes recovery. Such a server refuses to
    // be a standby. It writes its settings, among them wal_log_hints, to the control file.
    private void FinishRecovery()
    {
        var control = ControlFile.Read(runner, ".");

        // After the recovery, nothing tells a primary's data from a standby's.
        _wasPrimary ??= control?.Field("Database cluster state") == "in production";
        if (control is { IsShutDown: true })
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
            // This makes the single-user server treat the postmaster's lock file as stale.
            Environment = [$"PG_GRANDPARENT_PID={settings.Postmaster}"],
        });
    }

    // Removes the WAL that has diverged, because none of it may be replayed.
    private static void RemoveDivergedWal(ControlFile? control)
    {
        if (control is not { RecoveryTimeline: > 0 and var newest })
        {
            throw new IOException("pg_rewind has treated the two timelines as the same");
        }

        // pg_rewind keeps the segment in which this server has left the primary's timeline, under
        // this server's own timeline number. The next primary may use that number, and this server
        // would then replay its old WAL in place of the new.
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

    // Where a timeline ends, PostgreSQL reads the next one's segment. If the primary has removed
    // that segment, PostgreSQL would fall back to this server's own, and replay what has diverged.
    // So this server's segment is zeroed after the fork and renamed to the next timeline, as if it
    // had been streamed up to the fork. The rest comes from an archive, or the member finds that it
    // is gone, and copies the data.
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

    [GeneratedRegex("last common checkpoint at ([0-9A-F]+/[0-9A-F]+)")]
    private static partial Regex Checkpoint();

    [GeneratedRegex(@"need to copy ([0-9]{1,15}) MB \(total source .* is ([0-9]{1,15}) MB\)")]
    private static partial Regex Estimate();
}

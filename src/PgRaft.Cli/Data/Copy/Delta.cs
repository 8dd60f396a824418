// Overwrites a server's old data with a backup, of which pgBackRest fetches only what differs.
//
// pgBackRest removes whatever the backup lacks. So the data is set aside behind a stub first, as
// for a rewind, and the server's own files stay out of its reach. It compares checksums, so it also
// completes what an interrupted rewind or delta has left.
// Threading: one thread. Failure: it is logged, and the primary is copied. The remains stay for the
// next try, because there may be no room for that copy.
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using static PgRaft.Cli.Data.Exchange;

namespace PgRaft.Cli.Data;

internal sealed class Delta(
    TaskSettings settings, TaskRepository repository, Places places, TaskProgress progress)
{
    /// <summary>This is in the backup_label of data that pgBackRest has restored.</summary>
    public const string Label = "\nLABEL: pgBackRest ";

    // The plan is kept while the data is set aside, so that the delta no longer needs the primary.
    private DeltaPlan? _plan;

    /// <summary>Whether the last try has found the repository to be of no use.</summary>
    public bool HasFailed { get; private set; }

    /// <summary>Returns the task's next stage, or null if the data has to be copied.</summary>
    /// <param name="source">The primary.</param>
    /// <param name="isRewindable">A dry run has passed the data, so it may be given up.</param>
    public TaskStage? Try(Source source, bool isRewindable)
    {
        TaskStage? next = null;
        HasFailed = !TaskRepository.Try(() => next = Continue(source, isRewindable));
        if (HasFailed)
        {
            ServerLog.Write("this server gets no delta from the repository, so it is copied");
        }

        return next;
    }

    private TaskStage? Continue(Source source, bool isRewindable)
    {
        var plan = IsStub && _plan?.Primary == source.Identity ? _plan : null;
        _plan = null;
        Clone.MakeRoom();
        if (IsStub && !Files.Exists($"{Aside}/PG_VERSION"))
        {
            return null;
        }

        progress.Show("looking for a backup");
        plan ??= DeltaPlan.Make(settings, repository, places, source, isRewindable);
        if (plan is null)
        {
            return null;
        }

        if (!IsStub)
        {
            Disk.Remove(Aside);
            new Exchange(places).CreateStub(isForDelta: true);
            _plan = plan;
            return TaskStage.Aside;
        }

        Restore(source, plan);
        return TaskStage.Place;
    }

    private void Restore(Source source, DeltaPlan plan)
    {
        const string OwnWal = $"{Old}/{Wal.Directory}";
        ServerLog.Write($"this server takes a delta from backup {plan.Label}");
        progress.Begin($"taking a delta from backup {plan.Label}", "comparing its files");

        // Users may delete the directory Aside.
        Disk.Rename(Aside, Old);
        var own = places.Of(".");
        own.ForEach(Clear);
        Disk.Remove(OwnWal);
        var tool = plan.Tool with { Progress = part => progress.Show($"{part * 100:0.00} %") };
        BaseBackup.Restore(source, Old, () => tool.Run(
        [
            "restore", "--delta", $"--pg1-path={places.Data}/{Old}", $"--set={plan.Label}",
            "--target-timeline=current", .. MapTablespaces(plan, [.. own]),

            // The user's options must neither lead it elsewhere nor leave a database out.
            "--no-link-all", "--reset-link-map", "--reset-db-include", "--reset-db-exclude",
        ]));
        places.Of(Old).ForEach(p => Disk.SetOwnModes($"{p.Path}/{settings.TablespaceEntry}"));
        Disk.SetOwnModes(Old);
        if (own.Find(place => place.IsWal) is { } wal)
        {
            Disk.Remove(OwnWal);
            Disk.SetLink(OwnWal, wal.Target);
        }

        Disk.MakeDirectory($"{OwnWal}/archive_status");
        if (plan.History.Content is [_, ..])
        {
            Files.Write($"{Old}/{plan.History.Path}", plan.History.Content, Disk.FileMode);
        }

        Disk.Rename(Old, Copy);
        progress.Show("flushing the data");
        new Exchange(places).Seal();
    }

    // None of the old WAL may be replayed. A rewind may have left a tablespace in its isolation,
    // and a copy may have left its beginning, which choosing a new place removes.
    private void Clear(Place place)
    {
        if (place.IsWal)
        {
            places.Empty(place);
            Disk.MakeDirectory(place.Path);
        }
        else
        {
            places.Restore(Old, place);
        }

        _ = places.ChooseNew(place.Path, place.IsWal, places.Of("."));
    }

    // Within a tablespace's place, pgBackRest touches only the entry of this PostgreSQL.
    private IEnumerable<string> MapTablespaces(DeltaPlan plan, List<Place> taken) =>
        plan.Tablespaces.Select(row => $"--tablespace-map={row[0]}="
            + (taken.Find(place => place.Link == $"pg_tblspc/{row[0]}")?.Path
                ?? places.ChooseNew(row[1], isWal: false, taken)));
}

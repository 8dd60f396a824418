// Timelines that followed one another without a lost commit, and the times that can be restored
// from them. That is usually one generation of the cluster. Where the repository cannot show that a
// new timeline has lost nothing, another history begins, and the time in between is a gap.
//
// All times come from the WAL and from the primary's heartbeat, and none from the times of files,
// which change when a repository is copied.
// Threading: one thread. Failure: see ArchivedWal.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

/// <summary>Every moment from From to Until can be restored from this WAL.</summary>
internal sealed record RestorableRange(DateTimeOffset From, DateTimeOffset Until, WalRun Run);

internal sealed class History
{
    private readonly ArchivedWal _wal;
    private readonly uint[] _timelines;
    private readonly ulong _begin;
    private readonly List<WalRun> _runs;

    private History(ArchivedWal wal, uint[] timelines)
    {
        (_wal, _timelines) = (wal, timelines);
        _begin = wal.Timelines[timelines[0]].LastOrDefault()?.Lsn ?? 0;
        ulong EndAlong(uint timeline, ulong limit) =>
            wal.RunsAlong(timeline, limit, withDamaged: true).LastOrDefault()?.End ?? 0;

        // The last WAL of a lost primary is only in the first segment of a later timeline.
        (Followed, End) = (Last, EndAlong(Last, ulong.MaxValue));
        foreach (uint later in wal.WithHistoryFile.Order())
        {
            if (ForkTo(later) is { } fork && fork.Lsn > End
                && EndAlong(later, fork.Lsn) is var end && end > End)
            {
                (Followed, End) = (later, end);
            }
        }

        // Without a history file, no recovery gets to a timeline from an earlier one.
        _runs = wal.RunsAlong(Followed, End);
        var forks = wal.WithHistoryFile.Contains(Followed) ? wal.Timelines[Last] : [];
        Catalog = wal.Catalog.Along(Last, forks) with
        {
            LastSegment = wal.Timelines[Last].Select(fork => fork.Ended).Append(Last)
                .Select(wal.LastSegments.GetValueOrDefault).LastOrDefault(name => name != null),
        };
        Generations = [.. timelines.SelectMany(t => GenerationsOn(wal.Catalog, t)).Distinct()];
    }

    /// <summary>The catalog along this history.</summary>
    public Catalog Catalog { get; }

    /// <summary>It is empty for the timelines of release 1.3. A recovery on the primary itself adds
    /// a second one.</summary>
    public GenerationId[] Generations { get; }

    public string Name => Generations.MaxBy(each => each.Number)?.Text ?? TimelineName;

    /// <summary>The archive and the last timeline, such as "15-1/7". No other history has it.
    /// </summary>
    public string TimelineName => $"{Path.GetFileName(Catalog.Archive)}/{Last}";

    public uint Last => _timelines[^1];

    /// <summary>The timeline that a recovery follows to find all this history's WAL.</summary>
    public uint Followed { get; }

    public uint HighestTimeline => _wal.Timelines.Keys.Max();

    /// <summary>False once all of its own WAL has expired, or before any is archived.</summary>
    public bool HasWal => End > _begin;

    public RestorableRange[] Ranges => field ??= [.. _runs.SelectMany(RangeOf)];

    /// <summary>The time of its first commit in the archive. A restored server aborts transactions
    /// while the old cluster still runs, but commits none.</summary>
    public DateTimeOffset? Began => field ??=
        _runs.SelectMany(run => Forwards(OwnPartOf(run))).FirstOrDefault(r => r.IsCommit)?.Time;

    /// <summary>The last time of which the archive has its data.</summary>
    public DateTimeOffset? Ended => field ??=
        Enumerable.Reverse(_runs).Select(EndOf).FirstOrDefault(time => time is not null);

    // A damaged segment counts here, so that it is a gap and not an earlier end.
    private ulong End { get; }

    private DateTimeOffset DataTime => Ended ?? _runs.Max(LastTimeIn) ?? default;

    private HeartbeatContent[] Quiet => field ??=
    [
        .. Catalog.Heartbeats.Where(each => _timelines.Contains(each.Timeline))
            .OrderByDescending(each => each.Timeline).Take(2).Select(_wal.Read)
            .OfType<HeartbeatContent>(),
    ];

    /// <summary>Returns the histories in the order of their last timelines.</summary>
    public static History[] AllOf(ArchivedWal wal)
    {
        var on = wal.Timelines.Keys.ToDictionary(t => t, t => GenerationsOn(wal.Catalog, t));

        // If one generation is seen before a fork and after it, the cluster itself has made it.
        HashSet<uint> lossless = [];
        foreach (var (timeline, forks) in wal.Timelines)
        {
            uint[] path = [.. forks.Select(fork => fork.Ended), timeline];
            path = [.. path.SkipWhile(each => !on[each].Intersect(on[timeline]).Any())];
            bool isAsync = false;
            foreach (var (parent, child) in path.Zip(path.Skip(1)))
            {
                isAsync = wal.Catalog.Heartbeats.Where(each => each.Timeline == parent)
                    .Max(each => (bool?)each.IsAsync) ?? isAsync;
                bool isForced = wal.Catalog.Listing.ContainsKey(ForcedForks.NameOf(child));
                lossless.UnionWith(isAsync || isForced ? [] : [child]);
            }
        }

        return
        [
            .. from last in wal.Timelines.Keys.Except(
                lossless.SelectMany(t => wal.Timelines[t].TakeLast(1)).Select(fork => fork.Ended))
            let path = wal.Timelines[last].Select(fork => fork.Ended).Append(last).ToArray()
            let first = Array.FindLastIndex(path, each => !lossless.Contains(each))
            select new History(wal, path[Math.Max(first, 0)..]),
        ];
    }

    /// <summary>Whether this history has WAL that a later one of its database lacks.</summary>
    public bool GoesBeyond(History later) => HasWal && !(End <= ForkTo(later.Last)?.Lsn);

    /// <summary>Whether the one on the lower timeline may have gone on after the other had begun.
    /// Of a history without a commit, only the time of its data is known.</summary>
    public bool IsRivalOf(History other) => other._wal == _wal && other != this
        && (Last < other.Last
            ? GoesBeyond(other) && Ended > (other.Began ?? other.DataTime)
            : other.IsRivalOf(this));

    /// <summary>Whether it has made a backup a day after a rival has ended. A shorter time would
    /// let a rehearsal win that still runs when production is lost.</summary>
    public bool HasOutlived(History rival) =>
        Catalog.Usable.LastOrDefault(HasMade)?.Ended > rival.DataTime.AddDays(1);

    /// <summary>Whether both have the same data at a time that both can restore, as two branches of
    /// one generation have until their fork.</summary>
    public bool IsSameAs(History other, DateTimeOffset time)
    {
        TimedRecord? LastOf(History history) =>
            history.FindLast(history.Ranges.Last(range => range.From <= time).Run, time);

        return other._wal == _wal && other._timelines[0] == _timelines[0]
            && LastOf(this) == LastOf(other);
    }

    public bool HasMade(StoredBackup backup) =>
        _timelines.Contains(backup.Timeline) && Catalog.Backups.Contains(backup);

    /// <summary>Returns the catalog with only the backups whose WAL is in a run.</summary>
    public Catalog Within(WalRun run) => Catalog with
    {
        Backups = [.. Catalog.Usable.Where(b => b.StartLsn >= run.Start && b.EndLsn <= run.End)],
    };

    /// <summary>Returns the WAL that a recovery from a backup finds, and whether more follows after
    /// a gap.</summary>
    public (WalRun Run, bool HasGap) After(StoredBackup backup)
    {
        ulong end = _runs.FindLast(run => run.Start <= backup.StartLsn)?.End ?? 0;
        return (new(backup.EndLsn, end), end < End);
    }

    /// <summary>Returns the missing segment that ends a run, or null if no WAL follows.</summary>
    public string? MissingAfter(WalRun run) => run.End >= End ? null : Wal.SegmentName(
        _wal.Timelines[Followed].FirstOrDefault(
            fork => fork.Lsn / _wal.SegmentBytes > run.End / _wal.SegmentBytes)?.Ended ?? Followed,
        run.End, _wal.SegmentBytes);

    /// <summary>Returns the last record before the first one that is later than a time. It bisects,
    /// so it fetches about twelve segments of four thousand.</summary>
    public TimedRecord? FindLast(WalRun run, DateTimeOffset time)
    {
        TimedRecord? found = null;
        for (var (low, high) = SegmentsOf(run); low < high;)
        {
            ulong middle = low + ((high - low) / 2);
            (ulong next, List<TimedRecord> records) = (middle, []);
            while (records is [] && next < high)
            {
                records = _wal.RecordsOf(Followed, run, next++);
            }

            var last = records.TakeWhile(record => record.Time <= time).LastOrDefault();
            found = last ?? found;
            (low, high) = last is null ? (low, middle) : (last == records[^1] ? next : high, high);
        }

        return found;
    }

    private static GenerationId[] GenerationsOn(Catalog catalog, uint timeline) =>
    [
        .. catalog.Heartbeats.Where(each => each.Timeline == timeline).Select(h => h.Generation)
            .Union(catalog.Backups.Where(backup => backup.Timeline == timeline)
                .Select(backup => backup.Origin?.Generation).OfType<GenerationId>()),
    ];

    private Fork? ForkTo(uint later) => Array.Find(_wal.Timelines[later], f => f.Ended == Last);

    private WalRun OwnPartOf(WalRun run) => run with { Start = Math.Max(run.Start, _begin) };

    private (ulong Low, ulong High) SegmentsOf(WalRun run) => run.Start < run.End
        ? (run.Start / _wal.SegmentBytes, ((run.End - 1) / _wal.SegmentBytes) + 1)
        : (0UL, 0UL);

    private IEnumerable<TimedRecord> Forwards(WalRun run)
    {
        for (var (segment, high) = SegmentsOf(run); segment < high; segment++)
        {
            foreach (var record in _wal.RecordsOf(Followed, run, segment))
            {
                yield return record;
            }
        }
    }

    private DateTimeOffset? LastTimeIn(WalRun run)
    {
        DateTimeOffset? last = null;
        for (var (low, segment) = SegmentsOf(run); last is null && segment > low;)
        {
            last = _wal.RecordsOf(Followed, run, --segment).LastOrDefault()?.Time;
        }

        return last;
    }

    private DateTimeOffset? EndOf(WalRun run) =>
        Quiet.Where(each => each.QuietLsn > OwnPartOf(run).Start && each.QuietLsn <= run.End)
            .Select(each => each.QuietAt).Append(LastTimeIn(OwnPartOf(run))).Max();

    private RestorableRange[] RangeOf(WalRun run)
    {
        if (run.End <= _begin || Within(run).Backups is not [var oldest, ..] backups)
        {
            return [];
        }

        // A backup of an earlier history serves this one from its first commit on.
        var from = Array.Find(backups, HasMade)?.RestorableFrom;
        if (!HasMade(oldest)
            && Forwards(OwnPartOf(run)).FirstOrDefault(record => record.IsCommit) is { } first
            && !(from < first.Time))
        {
            from = first.Time > oldest.RestorableFrom ? first.Time : oldest.RestorableFrom;
        }

        return EndOf(run) is { } until && from <= until ? [new(from.Value, until, run)] : [];
    }
}

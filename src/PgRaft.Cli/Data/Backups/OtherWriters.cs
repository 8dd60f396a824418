// Whether another cluster writes to this cluster's repository, and what may be done meanwhile.
//
// A predecessor has left heartbeats too. So a rival is whoever has written after this generation's
// first heartbeat, whose time is a record of the cluster. All times are those of the repository's
// files, and no host's clock counts. Release 1.3 writes no heartbeat, and is known by its WAL.
// Threading: the processes of a host take turns by a lock. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

/// <summary>The first heartbeat of a generation in a repository.</summary>
internal sealed record FirstWrite(string Generation, uint Timeline, DateTimeOffset At, string Place)
{
    public const string Record = "backup/first-write";

    public string Text => $"{Generation} {Timeline} {At.ToUnixTimeSeconds()} {Place}";

    /// <summary>Returns null unless this generation has recorded its own.</summary>
    public static FirstWrite? Read(Session local) =>
        Parse(Records.Of(local)?.Find(Record)?.Value) is { } first
        && first.Generation == GenerationId.Ask(local)?.Text
            ? first
            : null;

    public static FirstWrite? Parse(string? text) =>
        text?.Split(' ', 4) is [var generation, var number, var time, var place]
        && uint.TryParse(number, out uint timeline) && uint.TryParse(time, out uint seconds)
            ? new(generation, timeline, DateTimeOffset.FromUnixTimeSeconds(seconds), place)
            : null;
}

/// <param name="Since">The time of this generation's first heartbeat.</param>
/// <param name="Now">The time of its last one.</param>
/// <param name="Who">The other cluster that has written last, or null.</param>
/// <param name="At">When it has.</param>
internal sealed record OtherWriters(
    DateTimeOffset Since, DateTimeOffset Now, string? Who, DateTimeOffset At)
{
    /// <summary>A separate cluster has this record, with the repository that it came from.
    /// </summary>
    public const string SeparateRecord = "restore/separate";

    /// <summary>The column of pgraft.backup_plan with the finding.</summary>
    public const string Result = "rival";

    private const int MostSearchedTimelines = 3;

    private const string OwnWal = """
        SELECT pg_walfile_name(pg_current_wal_lsn()) AS segment,
            pg_size_bytes(current_setting('wal_segment_size')) AS bytes
        FROM pgraft.database
        WHERE takes_writes AND primary_id = current_setting('pgraft.node_id')::integer
            AND NOT pg_is_in_recovery()
        """;

    private static readonly TimeSpan GoneAfter = TimeSpan.FromMinutes(3);

    // A rival that is only down for a while keeps its backups.
    private static readonly TimeSpan SparedFor = TimeSpan.FromDays(1);

    // This is the longest that a backup may take, after which pgBackRest applies the retention.
    private static readonly TimeSpan UntilExpiry = TimeSpan.FromDays(3);

    /// <summary>The finding, or null if no other cluster writes.</summary>
    public string? Rival => At > Since && Now - At < GoneAfter
        ? $"another cluster writes to the repository: {Who}"
        : null;

    /// <summary>A predecessor that has only just written may still turn out to be alive.</summary>
    public bool AreAllGone => Now - At >= (At > Since ? SparedFor : GoneAfter);

    /// <summary>The job: renews the heartbeat, and records whether there is a rival. It calls
    /// <paramref name="changed"/> if that is news.</summary>
    public static void Watch(LocalServer server, Action changed)
    {
        using var local = HostLogin.Open(server);
        var tool = BackupPlan.Require(server, local).Configure(server, local);
        var failure = TryBeat(tool, server, local);
        var store = PlanStore.Of(local);
        if (Read(tool, server, local) is { Rival: var rival }
            && rival != (string?)store.ReadShown()?[Result])
        {
            store.Note((Result, rival));
            if (rival is null)
            {
                // The newest backup may be the rival's, and members take their copies from that.
                store.MakeDue();
            }

            changed();
        }

        if (failure is not null)
        {
            throw failure;
        }
    }

    /// <summary>Refuses while a rival lives, because two backups at once damage pgBackRest's list.
    /// Returns whether the retention may be applied after the backup.</summary>
    public static bool AdmitBackup(
        PgBackRest tool, LocalServer server, Session local, Catalog own, int keepDays)
    {
        // Whoever had gone at the last heartbeat, and has not written since, is gone now too.
        var others = tool.Repo == 1 && own.Heartbeats.Any(beat => beat.Timeline == own.Timeline)
            ? Read(tool, server, local, own)
            : null;
        if (others is not { AreAllGone: true })
        {
            _ = TryBeat(tool, server, local);
            others = Read(tool with { Repo = 1 }, server, local);
        }

        if (others?.Rival is { } rival)
        {
            throw new CommandException(
                ExitCode.Refused, rival,
                "Stop the cluster that does not count, or run \"pgraft backup end\" there. Backups "
                    + "go on three minutes later.");
        }

        return (others?.AreAllGone ?? Catalog.Read(tool).Timeline <= own.Timeline) && KeepsOwnWal(
            [.. own.Backups.Where(b => b.Kind == "full").Select(b => (b.Timeline, b.Ended))],
            own.Timeline, DateTimeOffset.UtcNow.AddDays(-keepDays));
    }

    /// <summary>pgBackRest keeps the last full backup before a time, and deletes all WAL whose name
    /// sorts before that backup's. If that is a rival's on a higher timeline, it would delete this
    /// cluster's newest WAL.</summary>
    public static bool KeepsOwnWal(
        (uint Timeline, DateTimeOffset Ended)[] fulls, uint own, DateTimeOffset keepFrom) =>
        fulls.Index().Skip(Array.FindLastIndex(fulls, full => full.Ended < keepFrom))
            .Where(kept => kept.Item.Ended < keepFrom + UntilExpiry)
            .All(kept => kept.Item.Timeline <= own
                && fulls[kept.Index..].All(later => later.Timeline >= kept.Item.Timeline));

    /// <summary>Refuses a repository that is new to the plan, if it is another cluster's.
    /// The contents decide, because a place can have several names.</summary>
    public static void RequireFree(PgBackRest tool, Session local)
    {
        if (Catalog.AskStanza(tool)["db"] is not JsonArray { Count: > 0 })
        {
            return;
        }

        var (catalog, own) = (Catalog.Read(tool), GenerationId.Ask(local));
        var last = catalog.Heartbeats.MaxBy(beat => beat.Written);
        bool isOthers = last is not null ? last.Generation != own
            : catalog.Backups is [.., var backup] && backup.Origin?.Generation != own;
        bool isSeparate = Records.Of(local)?.Find(SeparateRecord) is not null;
        if (isOthers && (isSeparate || DateTimeOffset.UtcNow - last?.Written < GoneAfter))
        {
            throw new CommandException(
                ExitCode.Refused, "that repository belongs to another cluster",
                "Name a new directory, or a new path in the bucket."
                    + (isSeparate ? "" : " If that cluster has just ended, wait three minutes."));
        }
    }

    /// <summary>Renews the heartbeat, and returns the failure if there is one. The first repository
    /// may have got it all the same.</summary>
    public static CommandException? TryBeat(PgBackRest tool, LocalServer server, Session local)
    {
        try
        {
            using var exclusive = Wait.Get(
                new(isJson: false), Wait.Settling,
                () => FileLock.TryTake($"{tool.Directory}/heartbeat.lock")
                    ?? throw new CommandException(ExitCode.Unavailable, "a heartbeat is written"));
            _ = Heartbeat.Write(tool, server, local);
            return null;
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            return CommandException.From(e);
        }
    }

    /// <summary>Returns null if this server cannot tell: it is not the appointed primary, has no
    /// heartbeat yet, or the cluster still has members of release 1.3.</summary>
    public static OtherWriters? Read(
        PgBackRest tool, LocalServer server, Session local, Catalog? known = null)
    {
        if (GenerationId.Ask(local) is not { } generation || Records.Of(local) is not { } records)
        {
            return null;
        }

        // The server is asked after the listing, so that it takes no successor for a rival.
        var catalog = known ?? Catalog.Read(tool);
        var (archive, listing, beats) = (catalog.Archive, catalog.Listing, catalog.Heartbeats);
        if (beats.Where(b => b.Generation == generation).MaxBy(b => b.Written) is not { } own
            || local.Lasting.Rows(OwnWal) is not [{ } wal])
        {
            return null;
        }

        string place = BackupPlan.Require(server, local).Place.Name;
        var first = FirstWrite.Read(local);
        if (first is null || first.Place != place)
        {
            first = new(generation.Text, own.Timeline, own.Written, place);
            records.Set(FirstWrite.Record, null, first.Text);
        }

        uint timeline = Wal.TimelineOf((string)wal["segment"]!)!.Value;
        var history = Wal.ReadHistory(server.Data, timeline);
        var byWal = listing.Select(entry => entry.Key).OrderDescending(StringComparer.Ordinal)
            .Select(name => (Name: name, Number: Wal.TimelineOf($"{name}00000000")))
            .Where(d => (d.Number > timeline || d.Number < first.Timeline)
                && beats.All(beat => beat.Timeline != d.Number))
            .DistinctBy(d => d.Number).Take(MostSearchedTimelines)
            .Select(d => (Who: $"its WAL is on timeline {d.Number}", At: LastOffHistory(
                tool.Ask("repo-ls", $"{archive}/{d.Name}").AsObject(), history,
                (ulong)wal["bytes"]!)));
        var (who, at) = beats.Where(beat => beat.Generation != generation)
            .Select(beat => (Who: $"generation {beat.Generation}", At: beat.Written))
            .Concat(byWal).DefaultIfEmpty().MaxBy(write => write.At);
        return new(first.At, own.Written, who, at);
    }

    /// <summary>Returns when the last of these segments arrived that lies off a history.</summary>
    public static DateTimeOffset LastOffHistory(JsonObject listing, Fork[] history, ulong bytes) =>
        DateTimeOffset.FromUnixTimeSeconds(listing
            .Where(file => file.Key.Split('-')[0] is var name
                && Wal.EndOfSegment(name, bytes) is { } end
                && !history.Any(f => f.Ended == Wal.TimelineOf(name) && end - bytes < f.Lsn))
            .Max(file => (long?)file.Value!["time"]) ?? 0);
}

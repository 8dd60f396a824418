// What a repository has: its backups, and how far its WAL goes.
//
// The cluster's history is that of the highest timeline in the archive, because each primary gets
// a higher one. A backup that lies off that history was made by a primary that has been replaced
// or taken back in time, and no recovery leads from it to the present.
// Threading: immutable. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Backup;

/// <param name="Label">pgBackRest's name for it.</param>
/// <param name="Kind">full or incr.</param>
/// <param name="Ended">No earlier time can be restored from it.</param>
/// <param name="Timeline">At its end.</param>
/// <param name="EndLsn">Where its data is consistent.</param>
/// <param name="Bytes">Of the database.</param>
/// <param name="Origin">Null = pgraft has not made it.</param>
internal sealed record BaseBackup(
    string Label, string Kind, DateTimeOffset Ended, uint Timeline, ulong EndLsn, long Bytes,
    Origin? Origin);

/// <param name="Backups">The oldest first.</param>
/// <param name="SystemId">Of the database.</param>
/// <param name="Major">PostgreSQL's version.</param>
/// <param name="Timeline">The highest.</param>
/// <param name="History">Of that timeline.</param>
/// <param name="LastSegment">In the archive; null = it has none.</param>
internal sealed record Catalog(
    BaseBackup[] Backups, string SystemId, int Major, uint Timeline, Fork[] History,
    string? LastSegment)
{
    // pgBackRest's states of a stanza that it could read: in order, and without a backup.
    private static readonly int[] Readable = [0, 2];

    public IEnumerable<BaseBackup> Usable => Backups.Where(IsUsable);

    /// <summary>Null unless the highest timeline has no segment yet.</summary>
    public ulong? ForkAfterLastSegment =>
        History.FirstOrDefault(fork => fork.Ended == Wal.TimelineOf(LastSegment ?? ""))?.Lsn;

    public static Catalog Read(PgBackRest tool)
    {
        var stanza = tool.Ask("info")[0]!;
        var status = stanza["repo"]?[0]?["status"] ?? stanza["status"]!;
        if (!Readable.Contains((int)status["code"]!))
        {
            throw new CommandException(
                ExitCode.Failed, $"no backups of pgraft are found there: {status["message"]}",
                "Check --repo and its options. A directory must be the same on all hosts.");
        }

        var database = stanza["db"]!.AsArray().MaxBy(each => (int)each!["id"]!)!;
        bool IsOfIt(JsonNode? each) => (int)each!["database"]!["id"]! == (int)database["id"]!;

        string archive = $"archive/{PgBackRest.Stanza}/{database["version"]}-{database["id"]}";
        uint timeline = tool.Ask("repo-ls", archive).AsObject()
            .Max(entry => Wal.TimelineOf(entry.Key)) ?? 0;
        BaseBackup[] backups = [.. stanza["backup"]!.AsArray().Where(IsOfIt).Select(BackupOf)];
        string? last = (string?)stanza["archive"]!.AsArray().FirstOrDefault(IsOfIt)?["max"];

        // The history file of the timeline on which backups began may never have been archived.
        uint highest = Math.Max(timeline, Wal.TimelineOf(last ?? "") ?? 1);
        return new(
            backups, $"{database["system-id"]}", int.Parse($"{database["version"]}", null), highest,
            timeline == highest
                ? Wal.ParseHistory(tool.Run("repo-get", $"{archive}/{timeline:X8}.history"))
                : [],
            last);
    }

    public bool IsUsable(BaseBackup backup) => backup.Origin is not null
        && (backup.Timeline == Timeline
            || History.Any(fork => fork.Ended == backup.Timeline && backup.EndLsn <= fork.Lsn));

    /// <param name="label">Null = the newest that fits.</param>
    /// <param name="time">The target; null = it has none, or a name.</param>
    public BaseBackup Choose(string? label, DateTimeOffset? time)
    {
        // The end of a backup is known in whole seconds.
        bool Fits(BaseBackup backup) => (label is null || backup.Label == label.Trim())
            && (time is null || backup.Ended.AddSeconds(1) <= time);

        return Usable.LastOrDefault(Fits) ?? throw new CommandException(
            ExitCode.Refused,
            Usable.FirstOrDefault() is not { } oldest ? "the repository has no backup to restore"
            : label is not null ? $"no backup \"{label}\" leads to that point"
            : $"the backups go back only to {TextTable.Time(oldest.Ended.AddSeconds(1))}",
            "See \"pgraft backup list\".");
    }

    private static BaseBackup BackupOf(JsonNode? backup) => new(
        (string)backup!["label"]!, (string)backup["type"]!,
        DateTimeOffset.FromUnixTimeSeconds((long)backup["timestamp"]!["stop"]!),
        Wal.TimelineOf((string?)backup["archive"]?["stop"] ?? "") ?? 0,
        Wal.ParseLsn((string?)backup["lsn"]?["stop"] ?? "") ?? 0, (long)backup["info"]!["size"]!,
        Origin.Of(backup["annotation"]));
}

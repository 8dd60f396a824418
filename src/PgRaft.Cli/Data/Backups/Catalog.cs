// What a repository has: its backups, and how far its WAL goes.
//
// The cluster's history is that of the highest timeline in the archive, because each primary gets
// a higher one. A backup that lies off that history was made by a primary that has been replaced
// or taken back in time, and no recovery leads from it to the present.
// Threading: immutable. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

/// <param name="Label">pgBackRest's name for the backup.</param>
/// <param name="Kind">"full" or "incr".</param>
/// <param name="Ended">When the backup ended. No earlier time can be restored from it.</param>
/// <param name="Timeline">The timeline on which the backup ended.</param>
/// <param name="EndLsn">The WAL position from which its data is consistent.</param>
/// <param name="Bytes">The size of the database.</param>
/// <param name="Origin">The cluster that made the backup, or null if pgraft did not make
/// it.</param>
internal sealed record StoredBackup(
    string Label, string Kind, DateTimeOffset Ended, uint Timeline, ulong EndLsn, long Bytes,
    Origin? Origin);

/// <param name="Backups">The backups, the oldest first.</param>
/// <param name="SystemId">The system identifier of the database.</param>
/// <param name="Major">PostgreSQL's major version.</param>
/// <param name="Timeline">The highest timeline in the archive.</param>
/// <param name="History">The forks that lead to that timeline.</param>
/// <param name="LastSegment">The last WAL segment in the archive, or null if it has none.</param>
internal sealed record Catalog(
    StoredBackup[] Backups, string SystemId, int Major, uint Timeline, Fork[] History,
    string? LastSegment)
{
    // These status codes of pgBackRest mean that it could read the stanza: 0 is "ok", and 2 is "no
    // valid backups".
    private static readonly int[] Readable = [0, 2];

    /// <summary>The path of the WAL archive within the repository.</summary>
    public string Archive { get; private init; } = "";

    public IEnumerable<StoredBackup> Usable => Backups.Where(IsUsable);

    /// <summary>The WAL position at which the history leaves the timeline of the last segment. It
    /// is null unless the highest timeline has no segment in the archive yet.</summary>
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
        StoredBackup[] backups = [.. stanza["backup"]!.AsArray().Where(IsOfIt).Select(BackupOf)];
        string? last = (string?)stanza["archive"]!.AsArray().FirstOrDefault(IsOfIt)?["max"];

        // The history file of the timeline on which backups began may never have been archived.
        uint highest = Math.Max(timeline, Wal.TimelineOf(last ?? "") ?? 1);
        return new(
            backups, $"{database["system-id"]}", int.Parse($"{database["version"]}", null), highest,
            timeline == highest
                ? Wal.ParseHistory(tool.Run("repo-get", $"{archive}/{timeline:X8}.history"))
                : [],
            last)
        {
            Archive = archive,
        };
    }

    public bool IsUsable(StoredBackup backup) => backup.Origin is not null
        && (backup.Timeline == Timeline
            || History.Any(fork => fork.Ended == backup.Timeline && backup.EndLsn <= fork.Lsn));

    /// <param name="label">The backup that the user has named, or null for the newest that
    /// fits.</param>
    /// <param name="time">The target time, or null if the restore has no target or goes to a
    /// restore point.</param>
    public StoredBackup Choose(string? label, DateTimeOffset? time)
    {
        // The end of a backup is known in whole seconds.
        bool Fits(StoredBackup backup) => (label is null || backup.Label == label.Trim())
            && (time is null || backup.Ended.AddSeconds(1) <= time);

        return Usable.LastOrDefault(Fits) ?? throw new CommandException(
            ExitCode.Refused,
            Usable.FirstOrDefault() is not { } oldest ? "the repository has no backup to restore"
            : label is not null ? $"no backup \"{label}\" leads to that point"
            : $"the backups go back only to {TextTable.Time(oldest.Ended.AddSeconds(1))}",
            "See \"pgraft backup list\".");
    }

    private static StoredBackup BackupOf(JsonNode? backup) => new(
        (string)backup!["label"]!, (string)backup["type"]!,
        DateTimeOffset.FromUnixTimeSeconds((long)backup["timestamp"]!["stop"]!),
        Wal.TimelineOf((string?)backup["archive"]?["stop"] ?? "") ?? 0,
        Wal.ParseLsn((string?)backup["lsn"]?["stop"] ?? "") ?? 0, (long)backup["info"]!["size"]!,
        Origin.Of(backup["annotation"]));
}

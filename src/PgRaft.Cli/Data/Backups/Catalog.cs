// What a repository has: its backups, and how far its WAL goes.
//
// A catalog is that of one database, and looks along one history: at first that of the highest
// timeline. No recovery leads from a backup off that history to its end. Histories.cs has them all.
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
    Origin? Origin)
{
    /// <summary>The WAL position at which its recovery begins.</summary>
    public ulong StartLsn { get; init; }

    /// <summary>The name of the segment in which its recovery begins.</summary>
    public string? StartSegment { get; init; }

    /// <summary>Whether pgBackRest has found pages with a wrong checksum.</summary>
    public bool HasErrors { get; init; }

    /// <summary>The labels of the backups whose files it needs.</summary>
    public string[] References { get; init; } = [];

    /// <summary>The end of a backup is known only in whole seconds.</summary>
    public DateTimeOffset RestorableFrom => Ended.AddSeconds(1);
}

/// <param name="Backups">The backups, the oldest first.</param>
/// <param name="SystemId">The system identifier of the database.</param>
/// <param name="Major">PostgreSQL's major version.</param>
/// <param name="Timeline">The timeline at which the history ends.</param>
/// <param name="History">The forks that lead to that timeline.</param>
/// <param name="LastSegment">The last WAL segment in the archive, or null if it has none.</param>
internal sealed record Catalog(
    StoredBackup[] Backups, string SystemId, int Major, uint Timeline, Fork[] History,
    string? LastSegment)
{
    // These status codes of pgBackRest mean that it could read the stanza: 0 is "ok", and 2 is "no
    // valid backups".
    private static readonly int[] Readable = [0, 2];

    // These mean that there is none: 1 is "missing stanza path", and 3 is "missing stanza data".
    private static readonly int[] Missing = [1, 3];

    // This one stands for any error, such as a refused key.
    private const int OtherStatus = 99;

    private const string CheckPlace =
        "Check --repo and its options. An encrypted repository needs its passphrase in "
        + "--repo-options, and a directory must be the same on all hosts.";

    /// <summary>The path of the WAL archive within the repository.</summary>
    public string Archive { get; init; } = "";

    /// <summary>False for a database that a major upgrade has replaced.</summary>
    public bool IsCurrent { get; init; } = true;

    /// <summary>What repo-ls has said of <see cref="Archive"/>. Nobody changes it.</summary>
    public JsonObject Listing { get; init; } = [];

    public Heartbeat[] Heartbeats { get; init; } = [];

    public IEnumerable<StoredBackup> Usable => Backups.Where(IsUsable);

    /// <summary>The WAL position at which the history leaves the timeline of the last segment. It
    /// is null unless the highest timeline has no segment in the archive yet.</summary>
    public ulong? ForkAfterLastSegment =>
        History.FirstOrDefault(fork => fork.Ended == Wal.TimelineOf(LastSegment ?? ""))?.Lsn;

    /// <summary>Returns what "info" says of the stanza. When pgBackRest cannot read the repository,
    /// it lists nothing and still ends with 0; that is a failure here.</summary>
    public static JsonNode AskStanza(PgBackRest tool, params string[] options)
    {
        var stanza = tool.Ask(["info", .. options])[0]!;
        var status = StatusOf(stanza);
        return (int)status["code"]! != OtherStatus ? stanza : throw new CommandException(
            ExitCode.Failed, $"the repository cannot be read: {status["message"]}", CheckPlace);
    }

    /// <summary>Whether the repository has a database. It fails if that is not known.</summary>
    public static bool Exists(PgBackRest tool) =>
        !Missing.Contains((int)StatusOf(AskStanza(tool))["code"]!) && ReadAll(tool).Any();

    /// <summary>Reads the catalog of the repository's present database.</summary>
    public static Catalog Read(PgBackRest tool) => ReadAll(tool).First();

    /// <summary>Reads the catalogs as they are asked for, the present database's first.</summary>
    public static IEnumerable<Catalog> ReadAll(PgBackRest tool)
    {
        var stanza = AskStanza(tool);
        var status = StatusOf(stanza);
        return Readable.Contains((int)status["code"]!)
            ? stanza["db"]!.AsArray().OrderByDescending(each => (int)each!["id"]!)
                .Select((each, index) => Of(tool, stanza, each!) with { IsCurrent = index == 0 })
            : throw new CommandException(
                ExitCode.Failed, $"no backups of pgraft are found there: {status["message"]}",
                CheckPlace);
    }

    /// <summary>Returns the catalog as it looks from another timeline.</summary>
    public Catalog Along(uint timeline, Fork[] forks) =>
        this with { Timeline = timeline, History = forks };

    public bool IsUsable(StoredBackup backup) => backup.Origin is not null
        && (backup.Timeline == Timeline
            || History.Any(fork => fork.Ended == backup.Timeline && backup.EndLsn <= fork.Lsn));

    /// <param name="label">The backup that the user has named, or null for the newest that
    /// fits.</param>
    /// <param name="time">The target time, or null if the restore has no target or goes to a
    /// restore point.</param>
    public StoredBackup Choose(string? label, DateTimeOffset? time)
    {
        bool Fits(StoredBackup backup) => (label is null || backup.Label == label.Trim())
            && (time is null || backup.RestorableFrom <= time);

        return Usable.LastOrDefault(Fits) ?? throw new CommandException(
            ExitCode.Refused,
            Usable.FirstOrDefault() is not { } oldest ? "the repository has no backup to restore"
            : label is not null ? $"no backup \"{label}\" leads to that point"
            : $"the backups go back only to {TextTable.Time(oldest.RestorableFrom)}",
            "See \"pgraft backup list\".");
    }

    private static JsonNode StatusOf(JsonNode stanza) =>
        stanza["repo"]?[0]?["status"] ?? stanza["status"]!;

    private static Catalog Of(PgBackRest tool, JsonNode stanza, JsonNode database)
    {
        bool IsOfIt(JsonNode? each) => (int)each!["database"]!["id"]! == (int)database["id"]!;

        string archive = $"archive/{PgBackRest.Stanza}/{database["version"]}-{database["id"]}";
        var listing = tool.Ask("repo-ls", archive).AsObject();
        uint timeline = listing.Max(entry => Wal.TimelineOf(entry.Key)) ?? 0;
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
            Listing = listing,
            Heartbeats = Heartbeat.In(archive, listing),
        };
    }

    private static StoredBackup BackupOf(JsonNode? backup) => new(
        (string)backup!["label"]!, (string)backup["type"]!,
        DateTimeOffset.FromUnixTimeSeconds((long)backup["timestamp"]!["stop"]!),
        Wal.TimelineOf((string?)backup["archive"]?["stop"] ?? "") ?? 0,
        Wal.ParseLsn((string?)backup["lsn"]?["stop"] ?? "") ?? 0, (long)backup["info"]!["size"]!,
        Origin.Of(backup["annotation"]))
    {
        StartLsn = Wal.ParseLsn($"{backup["lsn"]?["start"]}") ?? 0,
        StartSegment = (string?)backup["archive"]?["start"],
        HasErrors = (bool?)backup["error"] == true,
        References = [.. (backup["reference"]?.AsArray() ?? []).Select(label => (string)label!)],
    };
}

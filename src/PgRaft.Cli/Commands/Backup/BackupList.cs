// pgraft backup list: the backups, and for each generation the times that can be restored. It asks
// the same code as a restore does, so a restore refuses no time that is listed.
// Threading: one thread. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Jobs;

namespace PgRaft.Cli.Commands;

internal sealed class BackupList(ClusterAccess? cluster, Output output)
{
    /// <param name="place">The repository, or null for the one that this host's member
    /// uses.</param>
    public ExitCode List(RepositoryPlace? place)
    {
        using var reader = new RepositoryReader(place, cluster?.Server);
        return List(reader.Tool, isOwn: place is null);
    }

    /// <param name="tool">It reads the repository.</param>
    /// <param name="isOwn">Whether this host's member uses that repository.</param>
    public ExitCode List(PgBackRest tool, bool isOwn)
    {
        var archives = Histories.Read(tool, output);
        var result = Histories.Ask(archives, output, all => JsonOf(archives[^1].Catalog, all));
        using var session = isOwn ? cluster!.Ask()[0].Session : null;
        var plan = session is null ? null : BackupReport.Read(session);
        result["plan"] = plan;
        output.Result(
            result, TextOf(result) + (plan is null ? "" : $"\n\n{BackupReport.TextOf(plan)}"));
        return ExitCode.Done;
    }

    /// <param name="catalog">The present database's.</param>
    /// <param name="histories">Those of all databases.</param>
    public static JsonObject JsonOf(Catalog catalog, Histories histories)
    {
        var (ranges, gaps) = (new JsonArray(), new JsonArray());
        DateTimeOffset? covered = null;
        foreach (var (history, range) in histories.All
            .SelectMany(history => history.Ranges, (history, range) => (history, range))
            .OrderBy(each => each.range.From))
        {
            if (covered < range.From)
            {
                gaps.Add((JsonNode)new JsonObject { ["from"] = covered, ["until"] = range.From });
            }

            ranges.Add((JsonNode)new JsonObject
            {
                ["generation"] = history.Name,
                ["major"] = history.Catalog.Major,
                ["timeline"] = history.Last,
                ["from"] = range.From,
                ["until"] = range.Until,
                ["overlaps"] = covered >= range.From,
                ["missing_after"] = history.MissingAfter(range.Run),
            });
            covered = covered > range.Until ? covered : range.Until;
        }

        JsonObject BackupOf(StoredBackup backup)
        {
            var history = histories.All.LastOrDefault(each => each.HasMade(backup));
            bool hasWal = history?.After(backup).Run.End >= backup.EndLsn;
            var json = BackupReport.JsonOf(backup, hasWal && catalog.Usable.Contains(backup));
            (json["generation"], json["has_wal"]) = (history?.Name, hasWal);
            json["has_errors"] = backup.HasErrors;
            return json;
        }

        var earlier = histories.All.SelectMany(h => h.Catalog.Backups).Except(catalog.Backups);
        return new()
        {
            ["backups"] = new JsonArray([.. catalog.Backups.Select(BackupOf)]),
            ["plan"] = null,
            ["backups_before_upgrade"] = new JsonArray([.. earlier.Select(BackupOf)]),
            ["restorable"] = ranges,
            ["gaps"] = gaps,
        };
    }

    public static string TextOf(JsonObject list)
    {
        JsonArray Sorted(string by, params string[] names) => new(
        [
            .. names.SelectMany(name => list[name]!.AsArray())
                .OrderBy(row => (DateTimeOffset)row![by]!).Select(row => row!.DeepClone()),
        ]);

        var backups = Sorted("ended_at", "backups_before_upgrade", "backups");
        var times = Sorted("from", "restorable", "gaps");
        return backups.Count == 0 ? "There is no backup." : TextTable.Of(
            backups, ("BACKUP", b => b["label"]), ("KIND", b => b["kind"]),
            ("ENDED", b => TextTable.Time(b["ended_at"])), ("TIMELINE", b => b["timeline"]),
            ("DATABASE", b => TextTable.Size((long)b["bytes"]!)),
            ("NOTE", b => !(bool)b["has_wal"]! ? "its WAL is missing"
                : (bool)b["has_errors"]! ? "has damaged pages"
                : (bool)b["is_usable"]! ? "" : "not of the cluster's present history"))
            + (times.Count == 0 ? "" : "\n\n" + TextTable.Of(
                times, ("GENERATION", r => (string?)r["generation"] ?? "gap"),
                ("POSTGRESQL", r => r["major"]), ("FROM", r => Exact(r["from"]!)),
                ("UNTIL", r => Exact(r["until"]!)),
                ("NOTE", r => (bool?)r["overlaps"] == true ? "overlaps: give --generation"
                    : r["missing_after"] is { } name ? $"then {name} is missing" : "")));
    }

    // These times are not rounded, so that --to takes each of them.
    private static string Exact(JsonNode time) =>
        $"{((DateTimeOffset)time).UtcDateTime:yyyy-MM-dd HH:mm:ss.ffffff} UTC";
}

// One repository of a plan as pgBackRest itself sees it: its place, encryption and retention, and
// what that retention deletes. The configuration is temporary, so a plan that is only being
// considered does not disturb an archive that works.
// Threading: one thread, and one view for each name on a host. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal sealed class RepositoryView : IDisposable
{
    // pgBackRest's status codes for a stanza without a directory, and for an error of the storage.
    private const int NoStanza = 1;
    private const int Unreadable = 99;

    // Earlier versions make backups only on the repository's own host.
    private static readonly Version OldestForHost = new(2, 55);

    private readonly BackupPlan _plan;

    /// <param name="plan">A plan with one repository.</param>
    /// <param name="server">This host's member.</param>
    /// <param name="local">A session on it.</param>
    /// <param name="name">The name of the temporary directory.</param>
    public RepositoryView(BackupPlan plan, LocalServer server, Session local, string name)
    {
        if (plan.Place.Find("host") is not null
            && PgBackRest.Of(server, plan.Program).Version < OldestForHost)
        {
            throw new CommandException(
                ExitCode.Refused, $"repo1-host needs pgBackRest {OldestForHost} or later",
                "Earlier versions cannot send a backup to another host. Install a newer one, or "
                    + "use a shared directory or a bucket.");
        }

        string directory = $"{PgBackRest.DirectoryOf(server)}/{name}";
        Files.Delete(directory);
        (_plan, Tool) = (plan, plan.Configure(server, local, directory));
    }

    public PgBackRest Tool { get; }

    /// <summary>Whether nothing was ever archived there.</summary>
    public bool IsNew => (int)Info["repo"]![0]!["status"]!["code"]! == NoStanza;

    private JsonNode Info => field ??= ReadInfo();

    /// <summary>Refuses a repository that has lost one of its two indexes. pgBackRest cannot make
    /// them again, and in an encrypted repository they hold the keys.</summary>
    public static void RequireIndexes(PgBackRest tool)
    {
        bool Lacks(string part) => !tool.Ask("repo-ls", $"{part}/{PgBackRest.Stanza}").AsObject()
            .Any(entry => entry.Key == $"{part}.info" || entry.Key == $"{part}.info.copy");

        if (((string[])["archive", "backup"]).Where(Lacks).ToArray() is [var lost])
        {
            // The advice is part of the message, because a finding shows only that.
            throw new CommandException(
                ExitCode.Failed,
                $"the repository has lost {lost}/{PgBackRest.Stanza}/{lost}.info, as by a bucket's "
                    + "lifecycle rule. Put that file back from a version or a snapshot, or begin "
                    + "in an empty place with \"pgraft backup setup --repo NEW_PLACE\"");
        }
    }

    /// <summary>Returns the backups that pgBackRest deletes: all before the newest full one that
    /// has ended before the given time.</summary>
    public static JsonNode[] Expiring(JsonArray backups, DateTimeOffset time) =>
        backups.LastOrDefault(each => $"{each!["type"]}" == "full" && EndOf(each) < time)
            is { } kept
            ? [.. backups.OfType<JsonNode>().TakeWhile(each => each != kept)]
            : [];

    /// <summary>Says what the plan's retention deletes now, or returns null if nothing.</summary>
    public string? DescribeLoss()
    {
        var backups = Info["backup"]!.AsArray();
        var lost = Expiring(backups, DateTimeOffset.UtcNow.AddDays(-_plan.KeepDays));
        return lost is [] ? null
            : $"{lost.Length} of {backups.Count} backups in {_plan.Place.Location}, with their "
                + $"WAL: the time from {TextTable.Time(EndOf(lost[0]))} to "
                + $"{TextTable.Time(EndOf(backups[lost.Length]!))} can then not be restored";
    }

    /// <summary>Returns the place, the retention and the encryption that pgBackRest uses.</summary>
    public string Describe()
    {
        string? cipher = (string?)Info["cipher"];
        string? count = Setting("retention-full");
        string unit = Setting("retention-full-type") == "time" ? "day" : "full backup";
        return $"{RepositoryPlace.LocationOf(Setting)}, "
            + (count is null ? "for an unknown time" : $"for {count} {unit}")
            + (count is null or "1" ? ", " : "s, ")
            + (cipher == "none" ? "not encrypted" : $"encrypted with {cipher}");
    }

    public void Dispose() => Files.Delete(Tool.Directory);

    private static DateTimeOffset EndOf(JsonNode backup) =>
        DateTimeOffset.FromUnixTimeSeconds((long)backup["timestamp"]!["stop"]!);

    // pgBackRest shows a value that is in force only at the end of the option's help.
    private string? Setting(string name) =>
        Tool.Run("help", "backup", $"repo-{name}").Split("\ncurrent:", 2) is [_, var rest]
            ? rest.TrimStart().Split('\n')[0] is var value
                && value.StartsWith("repo1: ", StringComparison.Ordinal)
                ? value["repo1: ".Length..]
                : value
            : null;

    private JsonNode ReadInfo()
    {
        var info = Tool.Ask("info", "--io-timeout=20")[0]!;
        var status = info["repo"]![0]!["status"]!;
        if ((int)status["code"]! != Unreadable
            || $"{status["message"]}".StartsWith("[FileMissingError]", StringComparison.Ordinal))
        {
            RequireIndexes(Tool);
        }

        return (int)status["code"]! != Unreadable ? info : throw new CommandException(
            ExitCode.Failed, $"pgBackRest cannot read {_plan.Place.Location}: {status["message"]}",
            "Check the place and its options. A repository keeps the encryption and the "
                + "passphrase with which it has begun.");
    }
}

// The person in the random year. They run commands, and afterwards do only what "pgraft status"
// advises on each host, until the cluster is healthy.
// Threading: commands may run on several hosts at once; one caller repairs. Failure: an assertion
// if the program fails internally, refuses its own advice, or the cluster stays unwell.
using System.Collections.Concurrent;
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

internal sealed class Administrator(Site[] sites, Action<string> tell)
{
    private readonly ConcurrentDictionary<(Site Site, string Verb), string[]> _typed = [];

    /// <summary>Whether an unfinished command is taken back where the status offers that.</summary>
    public bool PrefersUndo { get; set; }

    /// <summary>Whether a host that was left behind tries to keep its data.</summary>
    public bool PrefersRewind { get; set; }

    public IEnumerable<string> Verbs => _typed.Keys.Select(key => key.Verb);

    /// <param name="site">The host.</param>
    /// <param name="command">The program's arguments.</param>
    /// <param name="cuts">It is killed so many times, each time after one more change of a file,
    /// and stays unfinished if it has more changes than that.</param>
    public async Task<CommandResult> RunAsync(Site site, string[] command, int cuts = 0)
    {
        _typed[(site, command[0])] = command;

        // One command may wait two minutes for another before it begins.
        site.Deadline = TimeSpan.FromMinutes(5);
        string[] cutting = cuts > 0 ? await Site.CuttingAsync("") : [];
        CommandResult result;
        do
        {
            // The schedule makes backups at its own times, and the hint says to wait for their end.
            result = await Poll.UntilAsync(
                $"no backup is in the way of {command[0]}",
                () => site.TryRunAsync(command, cutting),
                answer => !answer.Output.Contains("pgraft: a backup or a restore is running"),
                site.Deadline);
        }
        while (result.Status == Site.Killed && --cuts > 0);

        tell($"{NameOf(site)}: {string.Join(' ', command.Take(3))} ends with {result.Status}"
            + (result.Status == 0 ? "" : $"\n{result.Output}"));
        Assert.DoesNotContain("internal error", result.Output);
        return result;
    }

    /// <summary>Runs a command that must succeed, once more after its interruptions.</summary>
    public async Task<JsonNode> CompleteAsync(Site site, string[] command, int cuts = 0)
    {
        var result = await RunAsync(site, [.. command, "--json"], cuts);
        if (result.Status == Site.Killed)
        {
            result = await RunAsync(site, [.. command, "--json"]);
        }

        Assert.True(result.Status == 0, result.Output);
        return JsonOf(result);
    }

    /// <summary>Runs pg_ctl, which fails if a command has taken the server away.</summary>
    public async Task ControlAsync(Site site, params string[] arguments)
    {
        tell($"{NameOf(site)}: pg_ctl {string.Join(' ', arguments)}");
        await Command.TryRunAsServerUserAsync(
            "env",
            [
                site.Variables[0], $"{NewMajor.ProgramsFor(site.Data)}/pg_ctl", "-D", site.Config,
                "-l", $"{site.Root}/log", .. arguments,
            ]);
    }

    /// <summary>Returns the one primary, once every host calls the cluster healthy.</summary>
    public async Task<Site> RepairAsync()
    {
        await Poll.UntilAsync(
            "every host is well",
            async () =>
            {
                List<string?> troubles = [];

                // A host whose server is down comes first, because a rotation waits for it.
                foreach (var site in sites.OrderBy(s => File.Exists($"{s.Data}/postmaster.pid")))
                {
                    troubles.Add(await TendAsync(site));
                }

                return troubles.OfType<string>().ToArray();
            },
            troubles => troubles is [], TimeSpan.FromMinutes(4));
        string[] answers = await Task.WhenAll(
            sites.Select(site => site.SqlAsync("SELECT pg_is_in_recovery()")));
        return Assert.Single(sites.Where((_, i) => answers[i] == "f"));
    }

    /// <summary>Joins with a token of the primary, if there is a primary.</summary>
    public async Task JoinAsync(Site site)
    {
        foreach (var other in sites.Except([site]))
        {
            if (await other.TrySqlAsync("SELECT pg_is_in_recovery()") == "f"
                && await other.TryRunAsync(["token", "--json"]) is { Status: 0 } token)
            {
                string way = PrefersRewind && IsSetUp(site) ? "--rewind" : "--replace";
                await FollowAsync(site, [.. site.Join(JsonOf(token)), way]);
                return;
            }
        }
    }

    private static bool IsSetUp(Site site) => File.Exists($"{site.Home}/setup.json");

    private static JsonNode JsonOf(CommandResult result) =>
        JsonNode.Parse(result.Output.Split('\n')[0])!;

    private string NameOf(Site site) =>
        sites.Contains(site) ? $"host {Array.IndexOf(sites, site) + 1}" : "a further host";

    // Takes one step on a host, and returns what was wrong there.
    private async Task<string?> TendAsync(Site site)
    {
        var result = await site.TryRunAsync(["status", "--json"]);
        var status = JsonOf(result);
        if ((string?)status["unfinished"] is { } advice)
        {
            string verb = advice.Split('"')[1].Split(' ')[1];
            await FollowAsync(site, PrefersUndo && advice.Contains("\"pgraft undo\"")
                ? ["undo"]
                : _typed.GetValueOrDefault((site, verb), [verb]));
        }
        else if ((bool?)status["is_outside"] == true || !IsSetUp(site))
        {
            await JoinAsync(site);
        }
        else if (result.Output.Contains("no server runs"))
        {
            await ControlAsync(site, "start", "-t", "20");
        }
        else if ((string?)status["reason_code"] == "maintenance")
        {
            await FollowAsync(site, ["resume"]);
        }
        else if ((string?)status["reason_code"] == "backups" && status["backups"] is { } backups
            && (backups["failure"] ?? backups["verify_failure"]) is not null)
        {
            // It is refused while the schedule does the same.
            await RunAsync(site, backups["failure"] is null ? ["backup", "verify"] : ["backup"]);
        }
        else if (result.Status == 0)
        {
            return null;
        }

        return $"{NameOf(site)}: {result.Output}";
    }

    private async Task FollowAsync(Site site, string[] command)
    {
        var result = await RunAsync(site, command);

        // The server has become the primary since the command was interrupted.
        if (result.Output.Contains("Run \"pgraft switchover\" first"))
        {
            await RunAsync(site, ["switchover"]);
            return;
        }

        // Another host has left since then. The command gets its next turn when that has joined.
        if (result.Output.Contains("cannot be spared") && !sites.All(IsSetUp))
        {
            return;
        }

        Assert.False(
            (ExitCode)result.Status is ExitCode.Refused or ExitCode.Usage,
            $"The advice \"{command[0]}\" is refused: {result.Output}");
    }
}

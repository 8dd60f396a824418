// The checks before a change of site, and what it tells the user. Nothing is changed here.
//
// A new change needs every server, because a read replica that misses it would know none of the new
// members. An unfinished one goes by its record for the servers that do not answer.
// Threading: one thread. Failure: CommandException.
using System.Text.Json;
using PgRaft.Cli.Client;
using PgRaft.Cli.Jobs;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed class SitePlan(ClusterAccess cluster, Session session, Output output)
{
    private const string StrictStandbys = """
        (SELECT CASE WHEN mode <> 'strict' THEN 0 WHEN standbys_automatic THEN 1 ELSE standbys END
        FROM pgraft.failover)
        """;

    private const string IsRestartPending = """
        $1::integer IN (SELECT node_id FROM pgraft.config_status WHERE state = 'restart pending')
        """;

    private readonly Dictionary<int, SiteFacts> _facts = [];

    /// <summary>The servers of an unfinished change that have not answered.</summary>
    public HashSet<int> Silent { get; } = [];

    /// <summary>Returns the node ids that the words name, in their order. A zone stands for its
    /// servers that are not delayed.</summary>
    public static int[] Choose(string[] words, SiteServer[] servers, Func<string, int?> findNode)
    {
        IEnumerable<SiteServer> Named(string word)
        {
            var zone = Array.FindAll(
                servers, s => s.Zone.Equals(word, StringComparison.OrdinalIgnoreCase));
            string name = word.Replace("node ", "", StringComparison.OrdinalIgnoreCase);
            var node = servers.FirstOrDefault(s => s.IsCalled(name));
            if (zone is [_, ..])
            {
                return node is null ? zone.Where(s => !s.IsDelayed) : throw new CommandException(
                    ExitCode.Usage, $"\"{word}\" is both a zone and a node",
                    $"Name each server, as in \"node {zone[0].NodeId}\".");
            }

            var onHost = Array.FindAll(servers, s => s.Server.Host == name);
            int? id = node?.NodeId ?? (onHost is [var only] ? only.NodeId : findNode(name));
            return Array.FindAll(servers, s => s.NodeId == id) is [_] found ? found
                : throw new CommandException(
                    ExitCode.Usage, $"\"{word}\" is neither a zone nor a server of the cluster",
                    "The servers are: " + string.Join(", ", servers.Select(
                        s => $"{s.NodeId}{(s.Zone == "" ? "" : $" in zone {s.Zone}")}")) + ".");
        }

        const StringSplitOptions Tidy =
            StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries;
        return [.. words.SelectMany(word => word.Split(',', Tidy)).SelectMany(Named)
            .Select(server => server.NodeId).Distinct()];
    }

    /// <summary>Refuses a site that could not take writes by itself.</summary>
    public static void RequireViable(SiteRecord plan, int witnesses, int strictStandbys) => Refuse(
        plan.Here.FirstOrDefault(server => server.IsDelayed) is { } delayed
            ? ($"node {delayed.NodeId} is delayed", "Leave it out, or remove its delay.")
        : plan.Successor is null
            ? ("none of those servers may become the primary",
                "One needs a \"pgraft.failover_priority\" above 0, and no delay.")
        : plan.Members.Length <= witnesses
            ? ("those servers would have no majority without a witness",
                "Name more servers, or remove the witness first.")
        : plan.Members.Length <= strictStandbys
            ? ($"in the mode strict, the site needs {strictStandbys + 1} servers",
                "Add read replicas there, or change the mode first.")
        : null);

    public SiteRecord Make(string[] words, string generation, SiteRecord? begun)
    {
        var rows = SiteChange.ReadRows(session);
        int[] witnesses = [.. rows.Keys.Where(id => rows[id].Role == "witness")];
        SiteServer[] servers =
        [
            .. rows.Keys.Union(begun?.Unlisted ?? []).Except(witnesses).Order().Select(id => Ask(
                id, rows.GetValueOrDefault(id)?.Server,
                begun?.Servers.FirstOrDefault(server => server.NodeId == id))),
        ];
        var plan = new SiteRecord(
            generation, Choose(words, servers, FindNode), begun?.Unlisted ?? [], servers);
        RequireViable(plan, witnesses.Length, (int)session.Value(StrictStandbys)!);
        foreach (var server in plan.Here)
        {
            RequireFit(server, servers.Length, SiteChange.HasVote(rows, server));
        }

        Tell(plan, rows, witnesses);
        return plan;
    }

    private static void Refuse((string Problem, string Hint)? obstacle)
    {
        if (obstacle is var (problem, hint))
        {
            throw new CommandException(ExitCode.Refused, problem, hint);
        }
    }

    private int? FindNode(string name)
    {
        try
        {
            return session.FindNode(name);
        }
        catch (CommandException e) when (e.Code == ExitCode.Usage)
        {
            return null;
        }
    }

    private SiteServer Ask(int id, Endpoint? reported, SiteServer? recorded)
    {
        try
        {
            var at = reported ?? recorded?.Server ?? throw new CommandException(
                ExitCode.Unavailable, $"node {id} does not report");
            _facts[id] = JsonSerializer.Deserialize(
                SiteHost.Ask(cluster, id, at, SiteHost.Describe), SiteJson.Default.SiteFacts)!;
            return _facts[id].Own with { Server = at };
        }
        catch (CommandException e) when (e.Code is ExitCode.Unavailable or ExitCode.Unfinished)
        {
            if (recorded is null)
            {
                throw e.With(
                    ExitCode.Unavailable,
                    $"Try again once it runs. If it is lost, run \"pgraft remove {id}\".");
            }

            output.Step("Warning", e.Message);
            Silent.Add(id);
            return recorded;
        }
    }

    private void RequireFit(SiteServer server, int servers, bool hasVote)
    {
        int id = server.NodeId;
        if (!_facts.TryGetValue(id, out var facts))
        {
            return;
        }

        Refuse(
            facts.Senders <= servers
                ? ($"node {id} needs {servers + 1} WAL senders and slots, and has {facts.Senders}",
                    "Raise \"max_wal_senders\" and \"max_replication_slots\" first.")
            : hasVote ? null
            : facts.IsPortTaken
                ? ($"node {id} needs {server.Raft}, which is in use", "Free that port first.")
            : session.IsTrue(IsRestartPending, id)
                ? ($"node {id} has settings that wait for a restart", "Restart that server first.")
            : null);

        // The repository may be the very reason for leaving a site, so this is no refusal.
        if (!hasVote && facts.HasBackups
            && SiteHost.Run(cluster, id, server.Server, BackupUpkeep.TryTask, "") is [_, ..] why)
        {
            output.Step("Warning", $"node {id} could not archive its WAL: {why}");
        }
    }

    private void Tell(SiteRecord plan, Dictionary<int, MemberRow> rows, int[] witnesses)
    {
        static string ListOf(SiteServer[] servers) => servers is [] ? "none"
            : string.Join(", ", servers.Select(s => $"node {s.NodeId} at {s.Server}"));

        output.Step("Members", ListOf(plan.Here));
        output.Step("Replicas", ListOf(plan.Elsewhere));
        if (plan.Here.Any(server => !SiteChange.HasVote(rows, server)))
        {
            output.Step("Clients", "need a pooler, or those members in their connection strings");
            output.Step("Meanwhile", "commits and the majority depend on both sites");
        }

        foreach (int id in witnesses)
        {
            output.Step("Witness", $"node {id} keeps its vote, wherever it is");
        }

        if (plan.Members.Length + witnesses.Length is < 3 and var count)
        {
            output.Step("Warning", $"with {Words.Count(count, "member")}, no failure is tolerated");
        }
    }
}

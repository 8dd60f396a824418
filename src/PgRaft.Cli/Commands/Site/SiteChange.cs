// pgraft switch-site: the named servers get votes, one of them takes over in a switchover, and all
// other members become read replicas.
//
// It stays one Raft cluster, and each step is an ordinary order that the leader checks. So no
// interruption can leave two primaries or lose a commit. Each round reads the leader's lists, and
// does the first thing that is missing. That also continues a change, or takes it back.
// Threading: one thread. Failure: a step is repeated until the time limit, because the members need
// a moment after each change; then CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed class SiteChange(
    ClusterAccess cluster, SiteRecord plan, HashSet<int> silent, TimeSpan wait, Output output)
{
    public const string Verb = "switch-site";

    private const long NearBytes = 16 * 1024 * 1024;

    // What the hosts have done in this run.
    private readonly HashSet<(int NodeId, string Request)> _done = [];
    private Dictionary<int, MemberRow> _rows = [];
    private SiteRecord _plan = plan;
    private long? _revision;
    private CommandException? _final;

    private int? PrimaryHere => _plan.Here
        .FirstOrDefault(server => RowOf(server)?.Role == "primary")?.NodeId;

    public static ExitCode Run(
        string[] names, TimeSpan wait, SetupOptions options, ClusterAccess cluster, Output output)
    {
        Journal.Require(cluster.Server);
        using var turn = OperationTable.ChangeOfSite.Begin(cluster.Server, output, options);
        SiteChange change;
        using (var session = OpenMember(cluster, output))
        {
            if (Records.Of(session) is not { } records
                || GenerationId.Ask(session)?.Text is not { } generation)
            {
                throw new CommandException(
                    ExitCode.Refused, "a change of site needs release 1.4 on all servers",
                    "Finish the upgrade, and run ALTER EXTENSION pgraft UPDATE.");
            }

            var found = records.Find(SiteRecord.Name, isLinearizable: true);
            var planner = new SitePlan(cluster, session, output);
            var plan = planner.Make(names, generation, SiteRecord.Parse(found?.Value, generation));
            output.Confirm("Change the site?", options.IsConfirmed);
            NodeIds.Remember(session);
            change = new(cluster, plan, planner.Silent, wait, output)
            {
                _revision = found?.Revision ?? 0,
            };
            change.Save(session, plan);
        }

        return change.Complete(options.StallLimit);
    }

    /// <summary>Without a leader the view lacks the read replicas, which would seem to be removed.
    /// </summary>
    public static Dictionary<int, MemberRow> ReadRows(Session session) =>
        session.ReadMembers() is var rows && rows.LackLeader()
            ? throw new CommandException(
                ExitCode.Unavailable, "no leader answers", "See \"pgraft status\".")
            : rows.DistinctBy(row => row.NodeId).ToDictionary(row => row.NodeId);

    public static bool HasVote(Dictionary<int, MemberRow> rows, SiteServer server) =>
        rows.GetValueOrDefault(server.NodeId) is { Role: not MemberRows.Replica };

    // A server answers like a member until it hears that it has lost its vote. The session that
    // has reached the leader is kept, because another one may be on such a server.
    private static Session OpenMember(ClusterAccess cluster, Output output)
    {
        Session? session = null;
        try
        {
            Wait.WhileRefused(output, () => true, () =>
            {
                session?.Dispose();
                session = cluster.Open();
                session.Value($"{session.Schema}.pgraft_log_sync_with_leader()");
            });
            return session!;
        }
        catch (CommandException)
        {
            session?.Dispose();
            throw;
        }
    }

    private static Records RecordsOf(Session session) => Records.Of(session)
        ?? throw new CommandException(ExitCode.Unavailable, "no member answers");

    private static CommandException TakenOver() =>
        new(ExitCode.Refused, $"another \"pgraft {Verb}\" has taken over");

    private static string TextOf(CommandException e) =>
        e.Detail is null ? e.Message : $"{e.Message} ({e.Detail.Replace('\n', ';').TrimEnd('.')})";

    private static string? WhyNotFollowing(MemberRow row) =>
        row is { Role: "primary" } or { LagSeconds: not null } or { NoteCode: NoteCodes.Delayed }
            ? null
            : $"node {row.NodeId}: {row.Note ?? "it does not follow the primary yet"}";

    private ExitCode Complete(TimeSpan limit)
    {
        JsonObject result;
        try
        {
            Wait.For(output, limit, TakeRound);
            using var session = _final is null ? Access().Open() : throw _final;
            result = session.Row("SELECT state, reason, survives FROM pgraft.database");
            if (!RecordsOf(session).Delete(SiteRecord.Name, _revision))
            {
                throw TakenOver();
            }
        }
        catch (CommandException e)
        {
            throw e.With(ExitCode.Unfinished, $"The change of site has not finished. {_plan.Ways}");
        }

        result["members"] = _rows.Values.Count(row => row.Role != MemberRows.Replica);
        (result["primary_id"], result["replicas"]) = (PrimaryHere, _plan.Elsewhere.Length);
        output.Result(result, $"Node {PrimaryHere} is the primary. {Admission.Outlook(result)}");
        return ExitCode.Done;
    }

    // After the switchover only the new site is asked, because the others lose their votes.
    private ClusterAccess Access() => PrimaryHere is null ? cluster : new(cluster.Server, output)
    {
        Contacts = [.. _plan.Here.Select(server => server.Server)],
        Expected = new(_plan.Generation),
    };

    // Returns what was done or is waited for, or null when nothing is left to do.
    private string? TakeRound()
    {
        try
        {
            using var session = Access().Open();
            session.Execute("SET pgraft.request_timeout = '30s'");
            var record = RecordsOf(session).Find(SiteRecord.Name, isLinearizable: true);
            var stored = SiteRecord.Parse(
                record?.Value, (string?)session.Value("pgraft.get_generation()"));

            // The revision is not known after a write whose answer was lost.
            if (stored?.Members.SequenceEqual(_plan.Members) != true
                || record!.Revision != (_revision ?? record.Revision))
            {
                throw _final = TakenOver();
            }

            (_plan, _revision, _rows) = (stored, record.Revision, ReadRows(session));
            ForgetListed(session);
            return HelpFailover(session)
                ?? _plan.Here.OrderBy(server => RowOf(server) is not null)
                    .Select(server => MakeMember(session, server)).FirstOrDefault(r => r != null)
                ?? SwitchOver(session) ?? MakeReplicas(session);
        }
        catch (CommandException e)
        {
            return _final is null ? TextOf(e) : null;
        }
    }

    private void ForgetListed(Session session)
    {
        int[] unlisted =
        [
            .. from server in _plan.Servers
               where _plan.Unlisted.Contains(server.NodeId) && (RowOf(server) is null
                   || HasVote(_rows, server) != _plan.Members.Contains(server.NodeId))
               select server.NodeId,
        ];
        if (unlisted.Length < _plan.Unlisted.Length)
        {
            Save(session, _plan with { Unlisted = unlisted });
        }

        if (_plan.Servers.FirstOrDefault(s => RowOf(s) is null && !unlisted.Contains(s.NodeId))
            is { } gone)
        {
            throw _final = new(ExitCode.Failed, $"node {gone.NodeId} was removed meanwhile");
        }
    }

    // A server that has just lost its vote may have confirmed the last commits. If the primary is
    // lost in that moment, the failover needs its report.
    private string? HelpFailover(Session session) =>
        _plan.Servers.FirstOrDefault(server => RowOf(server) is null) is { } unlisted
        && session.ReadDatabase().ReasonCode is ReasonCodes.NoPermit or ReasonCodes.NoCandidate
            ? GiveVote(session, unlisted)
            : null;

    private string? MakeMember(Session session, SiteServer server)
    {
        var row = RowOf(server);
        if (!HasVote(_rows, server))
        {
            // A server that already waits for its vote does not report.
            return row is not { Address: not null } ? GiveVote(session, server)
                : row.Note is not null ? $"node {row.NodeId}: {row.Note}"
                : row is { LagBytes: > NearBytes, LagSeconds: > 1 }
                    ? $"node {row.NodeId} is too far behind the primary"
                : GiveVote(session, server);
        }

        // Waiting does not correct a shortcoming of the host. The switchover judges that.
        AskOnce(server, SiteHost.BeMember);
        return row is { Role: not "primary", Note: not null, NoteCode: not NoteCodes.Shortcoming }
            ? $"node {row.NodeId}: {row.Note}"
            : WhyNotFollowing(row!);
    }

    // The worker restarts while the server is still listed, so that the primary keeps its WAL.
    private string GiveVote(Session session, SiteServer server)
    {
        SiteHost.Ask(cluster, server.NodeId, server.Server, SiteHost.Listen);
        if (RowOf(server) is not null)
        {
            Unlist(session, server);
        }

        session.Value(
            $"{session.Schema}.pgraft_add_node($1::integer, $2, $3::integer)",
            server.NodeId, server.Raft.Host, server.Raft.Port);
        return Tell("Vote", $"node {server.NodeId} is a member");
    }

    private string? SwitchOver(Session session)
    {
        if (PrimaryHere is not null)
        {
            return null;
        }

        if (!_rows.Values.Any(row => row.Role == "primary"))
        {
            return $"no primary reports: {session.ReadDatabase().Reason}";
        }

        int id = _plan.Successor!.NodeId;
        try
        {
            new Orders(cluster, output.WithoutResults()).Switchover($"{id}", wait);
            return Tell("Primary", $"node {id} has taken over");
        }
        catch (CommandException e)
        {
            // Each further attempt would hold the clients back again.
            _final = e;
            throw;
        }
    }

    // A host that fails holds up no other, because the old site's votes must go in any case.
    private string? MakeReplicas(Session session)
    {
        if (_plan.Elsewhere.FirstOrDefault(server => RowOf(server) is null) is { } unlisted)
        {
            // The leader refuses this for as long as a commit depends on that server.
            session.Value($"{session.Schema}.pgraft_add_replica($1::integer)", unlisted.NodeId);
            return Tell("Replica", $"node {unlisted.NodeId} has given up its vote");
        }

        var voters = Array.FindAll(_plan.Elsewhere, server => HasVote(_rows, server));
        string?[] reasons =
        [
            .. voters.Select(server => WhyNotFollowing(RowOf(server)!)),
            .. _plan.Elsewhere.Except(voters).Select(s => MakeReplica(s, isLast: voters is [])),
        ];
        if ((voters.FirstOrDefault(server => silent.Contains(server.NodeId))
            ?? voters.FirstOrDefault(s => WhyNotFollowing(RowOf(s)!) is null)) is { } next)
        {
            Unlist(session, next);
            return $"node {next.NodeId} gives up its vote";
        }

        return reasons.FirstOrDefault(reason => reason is not null);
    }

    // Without its copy of the state, a read replica could not take over after a loss of the site.
    private string? MakeReplica(SiteServer server, bool isLast)
    {
        try
        {
            AskOnce(server, $"{SiteHost.BeReplica} {_plan.ReplicaOf}");
            string? reason = WhyNotFollowing(RowOf(server)!);
            if (reason is not null)
            {
                SiteHost.Wake(cluster, server.Server);
            }
            else if (isLast)
            {
                AskOnce(server, SiteHost.CopyState);
            }

            return reason;
        }
        catch (CommandException e)
        {
            return TextOf(e);
        }
    }

    private void Unlist(Session session, SiteServer server)
    {
        if (!_plan.Unlisted.Contains(server.NodeId))
        {
            Save(session, _plan with { Unlisted = [.. _plan.Unlisted, server.NodeId] });
        }

        session.Value($"{session.Schema}.pgraft_remove_node($1::integer)", server.NodeId);
    }

    private void Save(Session session, SiteRecord next)
    {
        var records = RecordsOf(session);
        (long? expected, _revision) = (_revision, null);
        _revision = records.Set(SiteRecord.Name, expected, next.ToJson())
            ?? throw (_final = TakenOver());
        _plan = next;
    }

    private void AskOnce(SiteServer server, string request)
    {
        if (!_done.Contains((server.NodeId, request)))
        {
            SiteHost.Ask(cluster, server.NodeId, server.Server, request);
            _done.Add((server.NodeId, request));
        }
    }

    private MemberRow? RowOf(SiteServer server) => _rows.GetValueOrDefault(server.NodeId);

    private string Tell(string name, string text)
    {
        output.Step(name, text);
        return text;
    }
}

// Finds a member to talk to: the local server if it hears a leader, or else the first other member
// that does.
//
// A host that a recovery has left behind still has the password of the new generation. So every
// answer of another server is compared with this host's generation, before any command acts on it.
// Threading: one caller; other members are asked at the same time. Failure: CommandException with
// the reason of each server.
using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Core.Failover;
using ServerListFile = PgRaft.Server.Database.ServerListFile;
using Stopwatch = System.Diagnostics.Stopwatch;

namespace PgRaft.Cli.Client;

/// <summary>What one server has answered.</summary>
/// <param name="Session">It is null if the server has not answered.</param>
/// <param name="Database">Its row of pgraft.database, with cluster, seen_by and quorum.</param>
/// <param name="Problem">Why it has not answered.</param>
internal sealed record Answer(Session? Session, JsonObject? Database, string? Problem)
{
    /// <summary>A read replica takes no orders, so a member is asked as well.</summary>
    public bool IsOfReplica { get; init; }

    public GenerationId? Generation { get; init; }

    /// <summary>Whether the server knows that it is no longer a member. For a moment it still shows
    /// the leader's last word, although it refuses all orders.</summary>
    public bool IsRemoved { get; init; }

    /// <summary>Whether the server has not answered for a reason that may pass.</summary>
    public bool IsUnavailable { get; init; }

    public bool IsInformed => !IsOfReplica && !IsRemoved && Database is not null
        && SummaryRow.Of(Database).State != "unknown";
}

internal sealed class ClusterAccess(LocalServer server, Output output)
{
    private const string DatabaseQuery = """
        SELECT current_setting('pgraft.cluster_id') AS cluster, d.*,
            current_setting('pgraft.node_id')::integer AS seen_by, h.quorum, h.worker
        FROM pgraft.database d, pgraft.health h
        """;

    private const string SeeStatus = "See \"pgraft status\".";

    // A new leader lists no primary until the primary has reported to it.
    private static readonly TimeSpan ReportLimit = TimeSpan.FromMilliseconds(2500);

    // Why this host was left behind, according to a newer generation and to its own.
    private string? _othersWord;
    private string? _ownWord;

    // What this host's server has answered last.
    private Answer? _local;

    /// <summary>The servers to ask instead of the local one, on a host that is not a member
    /// yet.</summary>
    public Endpoint[]? Contacts { get; init; }

    /// <summary>The generation that the contacts must have, if any.</summary>
    public GenerationId? Expected { get; init; }

    /// <summary>It is null if the cluster was set up by hand.</summary>
    public ReplicationLogin? Login { get; init; } =
        ReplicationLogin.Parse(Files.Read(server.PasswordFile));

    /// <summary>Whether <see cref="Activity"/> is looked for. That may start a program, which only
    /// the command's own thread may do: all threads are root meanwhile.</summary>
    public bool ExplainsSilence { get; init; } = true;

    public LocalServer Server => server;

    /// <summary>The rewind or copy that kept this host's server from answering when it was last
    /// asked, or null if there was none.</summary>
    public Activity? Activity { get; private set; }

    /// <summary>Whether the last question has shown that the cluster continues without this host.
    /// </summary>
    public bool IsLeftBehind => (_othersWord ?? _ownWord) is not null;

    /// <summary>Whether such an answer is accepted, by a command that only changes this host.
    /// </summary>
    public bool MayBeLeftBehind { get; init; }

    /// <summary>The text of the worker's file "servers".</summary>
    public string ServerList => Files.Read($"{server.RaftDirectory}/servers");

    /// <summary>Parses the file "servers", which the worker writes (ServerListFile.cs).</summary>
    public static Dictionary<int, Endpoint> ParseServerList(string text)
    {
        var servers = new Dictionary<int, Endpoint>();
        foreach (string[] words in text.Split('\n').Select(line => line.Split(' ', 2)))
        {
            if (int.TryParse(words[0], out int id) && Endpoint.OfMember(words[^1]) is { } address)
            {
                servers[id] = address;
            }
        }

        return servers;
    }

    /// <summary>Returns the answers with the best one first. Only that one's session is still
    /// open.</summary>
    public List<Answer> Ask()
    {
        List<Answer> answers = Contacts is null ? [_local = AskLocal()] : [];
        List<Task<Answer>> pending = answers is [{ IsInformed: true }] || Login is null ? [] :
        [
            .. (Contacts ?? [.. SavedServers().Values]).Select(member => Task.Factory.StartNew(
                () => Ask($"{member}", () => Login.Open(member, Session.Brief)),
                TaskCreationOptions.LongRunning)),
        ];
        var own = pending is [] || Contacts is not null
            ? Expected
            : answers[0].Generation ?? GenerationId.InServerList(ServerList);
        bool isRemoved = answers is [{ IsRemoved: true }];
        while (pending.Count > 0 && !answers.Any(a => a.IsInformed))
        {
            int done = Task.WaitAny([.. pending]);
            answers.Add(UnlessOlder(pending[done].Result, own));
            pending.RemoveAt(done);
        }

        pending.ForEach(late => late.ContinueWith(task => task.Result.Session?.Dispose()));
        answers = [.. answers.OrderBy(a => !a.IsInformed).ThenBy(a => a.Session is null)];
        answers[1..].ForEach(other => other.Session?.Dispose());
        var best = answers[0];
        _othersWord = own is not null && best.Generation is { } theirs && theirs != own
            && (Contacts is not null || !IsReplicaOf(best.Session!))
            ? $"the cluster has begun again at {best.Session!.Server}"
            : null;

        // After a restore the new generation has another password, and does not answer this host.
        _ownWord = Contacts is not null || Login is null || best.Database is null ? null
            : SummaryRow.Of(best.Database) is { ReasonCode: ReasonCodes.LeftBehind } old
                ? old.Reason
            : isRemoved && !best.IsInformed ? "it was removed, and no member answers it"
            : null;
        return answers;
    }

    /// <param name="isDiagnosis">A host that was left behind may still look at its own side.
    /// </param>
    public Session Open(bool isDiagnosis = false)
    {
        var answers = Ask();
        var session = answers[0].Session ?? throw new CommandException(
            ExitCode.Unavailable, "no member of a cluster answers",
            detail: string.Join('\n', answers.Select(a => a.Problem)));
        if ((_othersWord ?? (isDiagnosis ? null : _ownWord)) is { } why && !MayBeLeftBehind)
        {
            session.Dispose();
            throw new CommandException(
                ExitCode.Refused, $"this host was left behind: {why}",
                "Run this on a host of that cluster. \"pgraft status\" says how this host comes "
                    + "back, and \"pgraft remove --here\" cleans it up.");
        }

        session.Seconds = Session.Patient;
        return session;
    }

    /// <summary>Asks questions that change nothing. A primary that loses its permit ends its
    /// sessions, so the questions are asked once more if theirs is lost.</summary>
    /// <param name="ask">It must print no result. It may take an error for an answer.</param>
    /// <param name="precedesChange">If so, a host that was left behind is refused.</param>
    public T Diagnose<T>(Func<Session, T> ask, bool precedesChange = false)
    {
        for (bool isLast = false; ; isLast = true)
        {
            using var session = Open(isDiagnosis: !precedesChange);
            try
            {
                var answer = ask(session);
                if (isLast || !session.IsLost)
                {
                    return answer;
                }
            }
            catch (CommandException e) when (session.IsLost)
            {
                if (isLast)
                {
                    throw new CommandException(
                        ExitCode.Unavailable, $"the session on {session.Server} was lost twice",
                        SeeStatus, e.Detail);
                }
            }
        }
    }

    /// <summary>Opens a session for a call that changes the cluster.</summary>
    public Session OpenForOrder() => ForOrder(Open());

    /// <param name="action">What only a superuser may do, as the refusal words it.</param>
    public Session OpenForOrderAsSuperuser(string action) => ForOrder(OpenAsSuperuser(
        $"only a superuser may {action}",
        "Run this on a member's host whose server is up and hears the leader, or set PGUSER."));

    /// <summary>Other servers admit this host only as the members' role. So this waits while its
    /// own server starts or looks for the leader, as it does after a switchover.</summary>
    public Session OpenAsSuperuser(string refusal, string hint)
    {
        for (var clock = Stopwatch.StartNew(); ; Wait.Pause(Wait.Rest))
        {
            var session = Open();
            if (HostLogin.IsSuperuser(session))
            {
                return session;
            }

            session.Dispose();
            var (reason, mayPass) = _local switch
            {
                { Problem: { } problem } => (
                    problem,
                    _local.IsUnavailable && server is { Postmaster: not null, IsStopping: false }),
                { IsOfReplica: true } => ("this server is a read replica", false),
                { IsInformed: false, IsRemoved: false } => ("this server hears no leader", true),
                _ => (null, false),
            };
            if (!mayPass || clock.Elapsed > Wait.Settling)
            {
                throw new CommandException(ExitCode.Refused, refusal, hint, reason);
            }

            if (clock.Elapsed > ReportLimit)
            {
                output.Progress("Waiting", reason!);
            }
        }
    }

    /// <summary>Waits through a failover or an election. A cluster of two voters also has no
    /// primary after a switchover, if the former one is slow to restart as a standby.</summary>
    public Session OpenPrimary() => OpenPrimary(Session.Patient, Wait.Settling);

    /// <summary>Gives up early, for a caller that can do without the primary.</summary>
    /// <param name="seconds">How long each answer may take.</param>
    public Session OpenPrimaryOrGiveUp(int seconds) => OpenPrimary(seconds, ReportLimit);

    /// <summary>Returns the rows of pgraft.cluster. A server that does not report is given its last
    /// known address.</summary>
    public MemberRow[] Members(Session session)
    {
        var saved = SavedServers();
        return Array.ConvertAll(session.ReadMembers(), member => member with
        {
            Address = member.Address ?? (saved.TryGetValue(member.NodeId, out var last)
                ? $"{last.Host}:{last.Port}"
                : null),
            Note = Activity?.NodeId == member.NodeId ? Activity.Text : member.Note,
            NoteCode = Activity?.NodeId == member.NodeId ? NoteCodes.Rejoining : member.NoteCode,
        });
    }

    /// <summary>The servers' addresses, as this host's worker last knew them.</summary>
    public Dictionary<int, Endpoint> SavedServers() => ParseServerList(ServerList);

    /// <summary>The same for the read replicas.</summary>
    public Dictionary<int, Endpoint> SavedReplicas() => ParseServerList(string.Join(
        '\n',
        ServerList.Split('\n')
            .Where(line => line.StartsWith(ServerListFile.ReplicaMark, StringComparison.Ordinal))
            .Select(line => string.Join(' ', line.Split(' ').Skip(1).Take(2)))));

    private static Endpoint FindPrimary(MemberRow[] members) =>
        Array.Find(members, m => m.Role == "primary")?.Server ?? throw new CommandException(
            ExitCode.Unavailable,
            members.LackLeader()
                ? "the primary is unknown, because no leader answers"
                : "the cluster has no primary",
            SeeStatus);

    private static Answer UnlessOlder(Answer answer, GenerationId? own)
    {
        if (answer.Generation?.Number < own?.Number)
        {
            answer.Session!.Dispose();
            return new(null, null, $"{answer.Session.Server}: it is of an earlier generation");
        }

        return answer;
    }

    // A primary that loses its permit ends its sessions once, and answers the next one. It may be
    // the only server that still runs.
    private static Answer Ask(string name, Func<Session> open, bool isRepeated = false)
    {
        Session? session = null;
        try
        {
            session = open();
            var database = session.Row(DatabaseQuery);
            bool isRemoved = (string?)database["worker"] == "REMOVED";
            database.Remove("worker");
            return new(session, database, null)
            {
                Generation = GenerationId.Ask(session),
                IsRemoved = isRemoved,
                IsOfReplica = session.IsTrue(
                    "strpos(coalesce(current_setting('pgraft.replica_of', true), ''), '=') > 0"),
            };
        }
        catch (CommandException e) when (e.IsEndOfSession && !isRepeated)
        {
            session?.Dispose();
            return Ask(name, open, isRepeated: true);
        }
        catch (CommandException e)
        {
            session?.Dispose();
            string problem = e.SqlState
                is PostgresErrorCodes.UndefinedTable or PostgresErrorCodes.InvalidCatalogName
                ? "the database postgres lacks the extension pgraft, or its version is before 1.2; "
                    + "\"pgraft init\" on the primary repairs a cluster, or begins a new one"
                : e.Message.Replace($"{name}: ", "") + (e.Detail is null ? "" : $": {e.Detail}");
            return new(null, null, $"{name}: {problem}")
            {
                // A worker that has just started refuses until it has applied its log.
                IsUnavailable = !e.IsLasting
                    && e.Code is ExitCode.Unavailable or ExitCode.Unfinished or ExitCode.Refused,
            };
        }
    }

    private Session ForOrder(Session session)
    {
        session.Execute("SET pgraft.request_timeout = '30s'");
        session.ShowWarnings(output);
        return session;
    }

    private Session OpenPrimary(int seconds, TimeSpan limit) =>
        (Login ?? throw Journal.NotSetUp()).Open(AwaitPrimary(seconds, limit), seconds);

    // Each attempt has a new session, because a primary without a permit ends its sessions. The
    // wait begins with the first answer, so a cluster that is down is reported at once.
    private Endpoint AwaitPrimary(int seconds, TimeSpan limit)
    {
        for (Stopwatch? clock = null; ; Wait.Pause(Wait.Rest))
        {
            try
            {
                using var any = Open();
                clock ??= Stopwatch.StartNew();
                any.Seconds = seconds;
                return FindPrimary(AskForMembers(any));
            }
            catch (CommandException e)
                when (e.Code == ExitCode.Unavailable && clock?.Elapsed < limit)
            {
                if (clock.Elapsed > ReportLimit)
                {
                    output.Progress("Waiting", e.Message);
                }
            }
        }
    }

    // A question changes nothing, so the loss of its session leaves no outcome unknown.
    private MemberRow[] AskForMembers(Session any)
    {
        try
        {
            return Members(any);
        }
        catch (CommandException e) when (any.IsLost)
        {
            throw new CommandException(
                ExitCode.Unavailable,
                $"the primary is unknown, because the session on {any.Server} was lost",
                SeeStatus, e.Detail);
        }
    }

    // A recovery on a member keeps the read replicas, also one that was down meanwhile.
    private bool IsReplicaOf(Session other) =>
        Journal.Read(server)?.Membership.Member is { IsReplica: true } own && other.IsTrue(
            "$1::integer IN (SELECT node_id FROM pgraft.cluster WHERE role = 'replica')",
            own.NodeId);

    private Answer AskLocal()
    {
        var answer = Ask("this server", () => Session.OpenLocal(server, Session.Brief));
        Activity = answer.Session is null && ExplainsSilence ? FindActivity() : null;
        return Activity is null
            ? answer
            : answer with { Problem = $"this server: {Activity.Text}" };
    }

    // The result only explains why the server has not answered, so a failure to get it is ignored.
    private Activity? FindActivity()
    {
        try
        {
            string directory = Files.Exists(server.RaftDirectory) || server.Major is not { } major
                ? server.RaftDirectory
                : Installation.Find(server, major).Setting(server, "pgraft.data_dir");
            return TaskProgress.Read(
                Path.Combine(server.Data, directory), isRunning: server.Postmaster is not null);
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            return null;
        }
    }
}

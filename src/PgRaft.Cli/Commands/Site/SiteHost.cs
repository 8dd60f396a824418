// One host's part in a change of site, as a task of its server. It changes pgraft.replica_of and
// reloads, which restarts only the worker and the WAL receiver. So it needs no root.
//
// The postmaster of PostgreSQL 14 and 15 can sleep past the time for that restart, until its next
// connection. So whoever waits for the new worker opens a new session in each turn.
//
// The journal says "member" only once the server has its vote. Until then "pgraft recover" begins
// from the read replica's copy of the state, because the server has no Raft log yet.
// Threading: one thread, under the host's lock. Failure: CommandException; each step can be
// repeated.
using System.Net.Sockets;
using System.Text.Json;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

/// <param name="Own">The server.</param>
/// <param name="Senders">The lower of max_wal_senders and max_replication_slots.</param>
/// <param name="IsPortTaken">Another program has the port that it needs as a member.</param>
/// <param name="HasBackups">It would archive to the cluster's repository, and can try that now.
/// A server that waits for its vote cannot, because it lacks the plan of the backups.</param>
internal sealed record SiteFacts(SiteServer Own, int Senders, bool IsPortTaken, bool HasBackups);

internal sealed class SiteHost(LocalServer server, Output output)
{
    public const string Task = "site";

    // A request is the node id and one of these words. The new members follow BeReplica.
    public const string Describe = "describe";
    public const string Listen = "listen";
    public const string BeMember = "member";
    public const string BeReplica = "replica";
    public const string CopyState = "state";

    private const string Setting = "pgraft.replica_of";
    private const int Hangup = 1;

    private const string Settings = $"""
        SELECT context = 'sighup' AS reloads, setting <> '' AS is_replica,
            source = 'default' OR sourcefile ~ '/pgraft[.]conf$' AS is_own,
            current_setting('pgraft.initial_cluster') <> '' AS founds,
            current_setting('pgraft.zone') AS zone,
            current_setting('recovery_min_apply_delay') <> '0' AS is_delayed,
            current_setting('pgraft.failover_priority') <> '0' AS may_be_primary,
            least(current_setting('max_wal_senders')::integer,
                current_setting('max_replication_slots')::integer) AS senders
        FROM pg_settings WHERE name = '{Setting}'
        """;

    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    public static string Ask(ClusterAccess cluster, int nodeId, Endpoint at, string request) =>
        Run(cluster, nodeId, at, Task, $"{nodeId} {request}");

    /// <summary>Runs any task there. Its errors name the node.</summary>
    public static string Run(
        ClusterAccess cluster, int nodeId, Endpoint at, string task, string request)
    {
        try
        {
            using var session = cluster.Login!.Open(at, Session.Brief);
            session.Seconds = Session.Patient;
            return HostTask.Run(session, task, request);
        }
        catch (CommandException e)
        {
            throw new CommandException(e.Code, $"node {nodeId}: {e.Message}", e.Hint, e.Detail);
        }
    }

    /// <summary>Wakes the postmaster there, for a caller that waits for the new worker.</summary>
    public static void Wake(ClusterAccess cluster, Endpoint at)
    {
        try
        {
            cluster.Login!.Open(at, Session.Brief).Dispose();
        }
        catch (CommandException)
        {
            // A refused login wakes it too, and the leader tells what is wrong with that server.
        }
    }

    public string Answer(string request)
    {
        string[] words = request.Split(' ');
        using var held = words is [_, Describe] ? null : new SetupLock(server);
        var journal = Journal.Require(server);
        int id = journal.Membership.Member.NodeId;
        if (words[0] != $"{id}")
        {
            throw new CommandException(
                ExitCode.Refused, $"node {id} answers at its address", "See \"pgraft status\".");
        }

        Turn.Refuse(Unfinished.On(server).FirstOrDefault());
        using var local = HostLogin.Open(server);
        switch (words[1..])
        {
            case [Describe]:
                return JsonSerializer.Serialize(
                    FactsOf(journal.Membership.Member, local), SiteJson.Default.SiteFacts);
            case [Listen]:
                Configure(local, null);
                Wait.For(output, Limit, WhyNotListening);
                return "";
            case [BeMember]:
                Configure(local, null);
                Note(journal, null);
                Files.Delete(new StateCopy(server).Path);
                return "";
            case [BeReplica, var members]:
                RequireNoVote(local);
                Note(journal, members);
                Configure(local, members);
                return "";
            case [CopyState]:
                new StateCopy(server).Renew(output);
                return new StateCopy(server).CurrentAt is not null ? ""
                    : throw new CommandException(
                        ExitCode.Unavailable, "it has no copy of the cluster's state yet");
            default:
                throw new CommandException(
                    ExitCode.Usage, "its program does not know this step of a change of site",
                    "Install the same release of pgraft on all hosts.");
        }
    }

    private static Endpoint RaftOf(Session local) =>
        new(local.Setting("pgraft.address"), Endpoint.ParsePort(local.Setting("pgraft.port")));

    // With that setting, the worker of a member would not start again. A worker is passive if its
    // addition was given up.
    private static void RequireNoVote(Session local)
    {
        if (local.ReadHealth().Worker is not ("REMOVED" or "WAITING") and var state
            && !local.IsTrue($"({local.Schema}.pgraft_get_cluster_status()).state = 'passive'"))
        {
            throw new CommandException(
                ExitCode.Unavailable, $"it may still have a vote, because its worker is {state}");
        }
    }

    private static void Note(Journal journal, string? members)
    {
        var member = journal.Membership.Member;
        journal.Membership.Member =
            member with { ReplicaOf = members, DelayMs = members is null ? null : member.DelayMs };
        journal.Save();
    }

    private string? WhyNotListening()
    {
        using var fresh = HostLogin.Open(server);
        var raft = RaftOf(fresh);
        try
        {
            using var client = new TcpClient(raft.Host, raft.Port);
            return null;
        }
        catch (SocketException e)
        {
            return $"its worker does not listen at {raft}; see its log: {e.Message}";
        }
    }

    private SiteFacts FactsOf(LocalMember member, Session local)
    {
        var row = local.Row(Settings);
        bool Is(string column) => (bool?)row[column] == true;
        (string Problem, string Hint)? obstacle =
            Files.Exists(RunSocket.PathOf(server))
                ? ("it runs in a container, whose variables say whether it is a member",
                    "A change of site needs servers that \"pgraft run\" does not look after.")
            : !Is("reloads")
                ? ("it still runs the library of release 1.3", "Upgrade and restart that server.")
            : Is("founds")
                ? ("it has \"pgraft.initial_cluster\", which a read replica must not have",
                    "Remove that setting, and restart that server.")
            : !Is("is_own")
                ? ($"its \"{Setting}\" is not set in {Configuration.FileName}", "Move it there.")
            : null;
        if (obstacle is var (problem, hint))
        {
            throw new CommandException(ExitCode.Refused, problem, hint);
        }

        var raft = RaftOf(local);
        return new(
            new(member.NodeId, member.Server, raft, (string)row["zone"]!, Is("is_delayed"),
                Is("may_be_primary")),
            (int)row["senders"]!,
            Is("is_replica") && !Network.CanBind(Network.RequireOwn(raft.Host), raft.Port),
            new BackupUpkeep(server).IsSetUp && Records.Of(local) is not null);
    }

    private void Configure(Session local, string? members)
    {
        string line = members is null ? "" : ConfigText.Line(Setting, members);
        foreach (string directory in
            (string[])[server.Home, Libc.ParentOf(local.Setting("config_file"))])
        {
            Files.Edit($"{directory}/{Configuration.FileName}", text => text == "" ? text
                : ConfigText.Append(ConfigText.Filter(text, name => name != Setting), line));
        }

        bool IsInForce() => local.Setting(Setting) == (members ?? "");
        if (!IsInForce() && server.Postmaster is { } postmaster)
        {
            Libc.Check(Libc.kill(postmaster, Hangup), "signal", "the server");
        }

        Wait.For(output, Limit, () => IsInForce()
            ? null
            : $"a reload has not changed its \"{Setting}\"; see its log and pg_file_settings");
    }
}

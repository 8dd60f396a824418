// pgraft before-stop: makes the stop of a primary a planned change. Transactions that are running
// get a short time, poolers pause, and another server takes over. StopUnit.cs has systemd run it.
//
// Why it is hard: the stop has been ordered and must happen, whatever the cluster's state. So an
// obstacle only ends this command early, with its reason, and one limit covers all waits. Safety
// does not depend on this command: a primary that stops without it is replaced by an ordinary
// failover.
// Threading: the work has a thread of its own, which is abandoned at the limit. Failure: none.
using System.CommandLine;
using System.Diagnostics;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal sealed class BeforeStop(ClusterAccess cluster, Output output)
{
    public static readonly Option<bool> Install = new("--install")
    {
        Description = "Only have systemd run this before each stop, and restart a killed server.",
    };

    // The time for everything except the wait for transactions and poolers.
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(40);
    private static readonly TimeSpan StandbyLimit = TimeSpan.FromSeconds(10);

    // An election is over within this time, and its winner has heard all members that are up.
    private static readonly TimeSpan LeaderLimit = TimeSpan.FromSeconds(3);

    // It is null while a switchover has been ordered and not yet answered.
    private bool? _hasSwitched = false;

    /// <param name="wait">How long running transactions and poolers are waited for.</param>
    public ExitCode Run(TimeSpan wait)
    {
        // The thread may outlive this call, and ends with the process.
        var work = Task.Factory.StartNew(() => Try(wait), TaskCreationOptions.LongRunning);
        string reason = work.Wait(wait + Limit)
            ? work.Result
            : $"there was no answer within {(wait + Limit).TotalSeconds:0} s";
        output.Result(
            new JsonObject { ["switched_over"] = _hasSwitched, ["reason"] = reason },
            _hasSwitched switch
            {
                true => $"The server can stop: {reason}.",
                false => $"The server stops without a switchover: {reason}.",
                null => $"The outcome of the switchover is unknown: {reason}.",
            });
        return ExitCode.Done;
    }

    /// <summary>Returns the reason as a clause, or null if a switchover would help.</summary>
    public static string? WhyNoSwitchover(FailoverRow failover, int members, int othersUp) =>
        failover.IsPaused == true ? "the cluster is in maintenance"
        : failover.SuccessorId is not null ? "a change of the primary is in progress"
        : members == 1 ? "it is the only member"
        : othersUp <= members / 2
            ? "the other members that are up are no majority, so writes stop with this server"
        : null;

    private string Try(TimeSpan wait)
    {
        try
        {
            return cluster.Server.Postmaster is null ? "it is not running" : HandOver(wait);
        }
        catch (Exception e)
        {
            var failure = CommandException.From(e);
            _hasSwitched ??= failure.Code == ExitCode.Refused ? false : null;
            return failure.Detail is { } detail
                ? $"{failure.Message} ({detail.Replace('\n', ';').TrimEnd('.')})"
                : failure.Message;
        }
        finally
        {
            // A former primary is a standby by now, and would get readers too.
            StandbyDrain.Run(cluster.Server, output, wait);
        }
    }

    private string HandOver(TimeSpan wait)
    {
        using var session = cluster.OpenForOrder();
        session.Execute("SET pgraft.request_timeout = '3s'");
        int asked = (int)session.Value("current_setting('pgraft.node_id')::integer")!;
        int id = Journal.Read(cluster.Server)?.Membership.Member.NodeId ?? asked;
        if (WhyNotPrimary(session, id) is { } before)
        {
            return before;
        }

        Warmth.Raise(cluster, null, Warmth.LimitFor(wait) / 6, output);
        FreshLook.Take(cluster, null, FreshLook.UsualLimit / 3, output);

        // Running transactions get time to finish even if no switchover follows.
        using var change = PlannedChange.Begin(cluster, wait, output);
        if ((WhyNotPrimary(session, id) ?? WhyNoSwitchover(session, id)) is { } obstacle)
        {
            return obstacle;
        }

        output.Step("Primary", $"node {id} is about to stop, and switches over");
        session.Execute("SET pgraft.request_timeout = '15s'");
        var order = new SwitchoverOrder(cluster, session, output);
        _hasSwitched = null;
        var primary = order.Give(target: null);
        _hasSwitched = true;
        return $"node {primary} is the primary now{AwaitStandby()}";
    }

    private static string? WhyNotPrimary(Session session, int id) =>
        ReadOnceKnown(session.ReadDatabase, row => row.TakesWrites is not null).WhyNoWrites
            is { } reason ? $"the database takes no writes: {reason}"
        : session.ReadFailover().PrimaryId != id ? "it is not the primary"
        : null;

    private static string? WhyNoSwitchover(Session session, int id)
    {
        static bool IsHeard(NodeRow node) => node.Role != "unknown";
        int OthersUp(NodeRow[] nodes) => nodes.Count(node => IsHeard(node) && node.NodeId != id);

        var members = ReadOnceKnown(
            () => Array.FindAll(session.ReadNodes(), node => node.Host is not null),
            nodes => nodes.All(IsHeard) || OthersUp(nodes) > nodes.Length / 2);
        return WhyNoSwitchover(session.ReadFailover(), members.Length, OthersUp(members));
    }

    // What a new leader does not know yet is no obstacle. Leadership moves after many a switchover,
    // which is just when the next host is stopped.
    private static T ReadOnceKnown<T>(Func<T> read, Func<T, bool> isKnown)
    {
        var clock = Stopwatch.StartNew();
        var answer = read();
        while (!isKnown(answer) && clock.Elapsed < LeaderLimit)
        {
            Wait.Pause(Wait.Rest);
            answer = read();
        }

        return answer;
    }

    // Waits until the former primary runs as a standby. To become one it replaces its postmaster,
    // and a stop that comes in that moment may find no server to stop.
    private string AwaitStandby()
    {
        try
        {
            Wait.For(output, StandbyLimit, () =>
            {
                using var session = Session.OpenLocal(cluster.Server, Session.Brief);
                return session.IsTrue("pg_is_in_recovery()") ? null : "it is still a primary";
            });
            return "";
        }
        catch (CommandException e)
        {
            return $", but this server has not answered as a standby: {e.Message}";
        }
    }
}

// The option --all on the host where it is given: it asks the others whether they can follow, gives
// them the order, makes its token valid, and waits for them.
//
// The order goes out while the old generation works, because a witness cannot be reached later. The
// wait comes after the operation has given its reservation up, because the joins need theirs.
// Threading: one thread. Failure: a host that cannot follow refuses the command before it changes
// anything. Later no host makes it fail, and the result says who has not followed.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal sealed class AllHosts(FollowKind kind, LocalServer server, Output output) : Followers
{
    private const string Witness = "witness";

    // On Debian an upgrade has two members' directories, and both lead to the old one.
    private readonly string _file =
        $"{Libc.ParentOf(Libc.RealPath(Sides.DirectoryOf(server)))}/{MemberFiles.Followers}";

    private TimeSpan _stallLimit;
    private FollowPlan? _plan;
    private ClusterAccess? _invited;
    private Func<JsonObject, ExitCode>? _print;

    /// <summary>The version that an upgrade goes to.</summary>
    public int? Major { get; init; }

    private ClusterAccess Cluster => new(server, output);

    private bool IsUnfinished => Unfinished.On(server).Any(begun => begun.Kind.BeginsAgain);

    /// <param name="isAsked">Whether --all was given. An interrupted command whose orders are out
    /// continues with them in any case.</param>
    /// <param name="options">The command's options.</param>
    /// <param name="work">The command on this host.</param>
    public ExitCode Run(bool isAsked, SetupOptions options, Func<SetupOptions, ExitCode> work)
    {
        _stallLimit = options.StallLimit;
        _plan = FindInterrupted();
        if (_plan is not null)
        {
            output.Step("Plan", "the other hosts follow, as the interrupted command has ordered");
        }
        else if (isAsked)
        {
            Check();
        }
        else
        {
            return work(options);
        }

        var (result, text) = output.HoldResult(() => Lead(options, work));
        if (_plan is not null)
        {
            Files.Delete(_file);
        }

        if (_invited is null)
        {
            output.Result(result, text);
            return ExitCode.Done;
        }

        return new FollowWatch(_plan!, _invited, output).Run(result.AsObject(), _print);
    }

    public override void Announce()
    {
        using var primary = Wait.Get(output, _stallLimit, Cluster.OpenPrimary);
        string secret = FollowOrder.SecretOf(server);

        // Hosts that an interrupted command has removed still wait for the token of its order.
        var earlier = _plan?.Order.Major == Major && _plan?.Order.FindToken(secret) is not null
            ? _plan
            : null;
        var order = earlier?.Order ?? NewOrder(primary);
        if (kind.BeginsAgain)
        {
            Wait.Get(output, _stallLimit, () =>
                Records.Of(primary)?.Set(FollowOrder.RecordName, null, FollowJson.Write(order)));
        }

        var hosts = Others(primary).Select(host => Ask(host, order, isTrial: false))
            .UnionBy(earlier?.Hosts ?? [], host => host.NodeId);
        _plan = new(
            order, order.FindToken(secret)!, [.. hosts],
            kind.BeginsAgain ? PoolerCarry.Read(server) : []);
        if (kind.BeginsAgain)
        {
            Files.WritePrivate(_file, FollowJson.Write(_plan));
        }
    }

    public override void Invite(
        LocalServer own, JsonObject result, Func<JsonObject, ExitCode> print)
    {
        if (_plan is null)
        {
            output.Step("Warning", "the other hosts have no order, so they do not follow");
            print(result);
            return;
        }

        AddToken(own);
        PoolerCarry.Apply(_plan, own, output);
        _print = print;
        output.Result(result, "");
    }

    private FollowPlan? FindInterrupted()
    {
        if (FollowJson.Read<FollowPlan>(Files.TryRead(_file)) is not { } saved)
        {
            return null;
        }

        bool isOver = saved.Order.HasExpired || !IsUnfinished;
        if (isOver && !output.IsRehearsal)
        {
            Files.Delete(_file);
        }

        return !isOver && saved.Order.Kind == kind.Name ? saved : null;
    }

    private void Check()
    {
        const string ByHand = "Leave --all out; the command then prints what to run on the others.";
        if ((kind.BeginsAgain && Files.Exists(RunSocket.PathOf(server))) || server.Postmaster == 1)
        {
            throw new CommandException(
                ExitCode.Usage, "--all is not for containers",
                "Leave it out. \"pgraft run\" has the other containers follow by themselves.");
        }

        using var primary = server.Postmaster is not null && Cluster.Login is not null
            ? Cluster.OpenPrimary()
            : throw new CommandException(
                ExitCode.Refused, "--all needs a member that runs on this host", ByHand);
        if (Records.Of(primary) is null)
        {
            throw new CommandException(
                ExitCode.Refused, "--all needs release 1.4 on all members, and its extension",
                ByHand);
        }

        var order = NewOrder(primary);
        foreach (var host in Others(primary))
        {
            if (Ask(host, order, isTrial: true).Problem is null)
            {
                output.Step("Plan", $"node {host.NodeId} at {host.Address} follows by itself");
            }
        }
    }

    private void Lead(SetupOptions options, Func<SetupOptions, ExitCode> work)
    {
        if (kind.Question is { } question)
        {
            // A rehearsal goes on to the checks of this host's own work.
            if (!output.IsRehearsal)
            {
                output.Confirm(question, options.IsConfirmed);
            }

            work(options with { IsConfirmed = true });
            output.EndRehearsal();
            Announce();
            AddToken(server);
            return;
        }

        try
        {
            work(options with { Followers = this });
        }
        catch (CommandException) when (_plan is not null && _invited is null)
        {
            WithdrawIfUndone(_plan);
            throw;
        }
    }

    private FollowOrder NewOrder(Session primary) => FollowOrder.Create(
        kind.Name,
        kind.BeginsAgain ? Journal.Require(server).Membership.Member.Server : primary.Server, Major,
        _stallLimit, FollowOrder.SecretOf(server));

    // A new leader lists no address for a server that has not reported to it yet.
    private IEnumerable<FollowHost> Others(Session primary)
    {
        int own = Journal.Require(server).Membership.Member.NodeId;
        var (servers, replicas) = (Cluster.SavedServers(), Cluster.SavedReplicas());
        return from node in Wait.Get(output, _stallLimit, primary.ReadNodes)
               where node.NodeId != own && (kind.BeginsAgain || node.Role != Witness)
               let address = FollowWatch.AddressOf(node)
                   ?? servers.GetValueOrDefault(node.NodeId)
                   ?? replicas.GetValueOrDefault(node.NodeId)
               select new FollowHost(
                   node.NodeId, node.Role, address, node.Role == Witness ? node.Note : null);
    }

    private FollowHost Ask(FollowHost host, FollowOrder order, bool isTrial)
    {
        bool isReached = false;
        try
        {
            if (host.Role == Witness)
            {
                return host.Problem is null
                    ? host
                    : throw new CommandException(ExitCode.Unavailable, host.Problem);
            }

            using var session = Cluster.Login!.Open(
                host.Address ?? throw new CommandException(ExitCode.Unavailable, "it is silent"),
                Session.Patient);
            isReached = true;
            var request = new FollowRequest(order, isTrial, LentPassword.SealFor(session));
            HostTask.Run(session, FollowingServer.Task, FollowJson.Write(request));
            return host;
        }
        catch (CommandException e) when (isTrial && isReached)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"node {host.NodeId} at {host.Address} cannot follow by itself: {e.Message}",
                $"{(e.Hint is null ? "Correct that." : $"On that host: {e.Hint}")} Or leave --all "
                    + "out. Nothing was changed.",
                e.Detail);
        }
        catch (CommandException e)
        {
            output.Step("Warning", $"node {host.NodeId} will not follow by itself: {e.Message}");
            return host with { Problem = e.Message };
        }
    }

    private void AddToken(LocalServer own)
    {
        var (cluster, token) = (new ClusterAccess(own, output), _plan!.Token);
        using var primary = cluster.OpenPrimary();
        primary.AllowWrites();
        primary.CommitLocallyIfAlone();
        primary.Execute(
            """
            SELECT pgraft.add_token($1::text, $2::text, $3::interval)::text WHERE NOT EXISTS (
                SELECT FROM pg_roles WHERE rolname = $4::name AND rolvaliduntil > now())
            """,
            token.Id, ReplicationLogin.VerifierOf(token.Password), Duration.ToSql(Tokens.UsualTime),
            token.Role);
        _invited = cluster;
    }

    // An order that stays does no harm, because its token never becomes valid.
    private void WithdrawIfUndone(FollowPlan plan)
    {
        try
        {
            if (IsUnfinished)
            {
                return;
            }

            Files.Delete(_file);
            using var primary = Cluster.OpenPrimary();
            Records.Of(primary)?.Delete(FollowOrder.RecordName, null);
            foreach (var host in plan.Hosts.Where(h => h is { Problem: null, Role: not Witness }))
            {
                using var session = Cluster.Login!.Open(host.Address!, Session.Patient);
                HostTask.Run(session, FollowingServer.WithdrawTask, plan.Order.Id);
            }
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            output.Step("Notice", $"other hosts may wait for a day, and do nothing: {e.Message}");
        }
    }
}

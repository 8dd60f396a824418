// The requests about the cluster's login rules.
//
// The server that is asked works a change out, because only it has the files with which the
// cluster's rules begin, and has its own parser try the result. The leader takes that result only
// from the revision that it was made from.
// Threading: any number of requests at once. Failure: PgraftException.
using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Protocol;

namespace PgRaft.Server.Requests;

internal sealed class LoginRequests(
    IRaftNode node, DatabaseLeader leader, Func<DatabaseMember?> member, DatabaseOrders orders,
    LeaderRouter router)
{
    private const int CheckMs = 10;
    private const int SetArguments = 7;

    private LoginFiles Files => member()?.Logins
        ?? throw new PgraftException(StatusCode.WrongState, "the worker has not started yet");

    public ValueTask ChangeAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(8);
        var asked = new Asked(
            arguments.ReadNullableText(), arguments.ReadNullableText(),
            arguments.ReadNullableText(), arguments.ReadNullableInt32(),
            new(arguments.ReadNullableText() ?? "", arguments.ReadNullableText() ?? "",
                arguments.ReadNullableText()),
            arguments.ReadNullableText());
        arguments.End();
        leader.RequireManagedMember();
        return ChangeAsync(context, response, asked);
    }

    /// <summary>Returns when each server that is up has compared its files.</summary>
    public ValueTask SetAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(SetArguments);
        var wanted = new LoginRules(
            arguments.ReadInt64(), arguments.ReadNullableText() ?? "",
            arguments.ReadNullableText() ?? "");
        var files = new LoginHashes(arguments.ReadInt64(), arguments.ReadInt64());
        var (reason, caller) = (arguments.ReadNullableText() ?? "", arguments.ReadNullableText());
        arguments.End();
        leader.RequireManagedMember();
        return orders.OrderAsync(context, response, caller, async o =>
        {
            SettingsFile.RequireAuthentication(node);
            RequireUpgraded(p => node.DataVersion < DataVersions.WithLoginRules
                && (p.DataVersion ?? 0) < DataVersions.WithLoginRules);
            var (state, order) = (leader.RequireManaged(), default(LeaderOrder));
            await o.ChangeAsync(
                _ => order = Ask(state, logins => logins.Set(wanted, files, reason)), context.Token)
                .ConfigureAwait(false);
            while (Heard() is var (rules, servers)
                && servers.Any(s => s.Report?.Logins?.Revision < rules.Revision))
            {
                await Task.Delay(CheckMs, context.Token).ConfigureAwait(false); // between checks
            }

            response.Rows(1).Bool(order.Proposal is not null);
        });
    }

    /// <summary>The cluster's rules; without any, this server's.</summary>
    public async ValueTask GetAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(1);
        bool showsSecrets = arguments.ReadBool();
        arguments.End();
        leader.RequireManaged();
        if (!leader.IsReplica)
        {
            await router.ReadBarrierAsync(context).ConfigureAwait(false);
        }

        var (hba, ident) = await Files.ReadAsync().ConfigureAwait(false);
        var rules = Present(leader.RequireManaged().Logins, hba, ident);
        response.Rows(4);
        foreach (var (name, lines) in
            new[] { (LoginRules.HbaName, rules.Hba), (LoginRules.IdentName, rules.Ident) })
        {
            foreach (var (index, rule) in lines.Where(l => l.IsRule).Index())
            {
                response.Text(name).Int32(index + 1).Text(showsSecrets ? rule.Key : rule.Masked)
                    .Text(showsSecrets ? rule.Comment : null);
            }
        }
    }

    public ValueTask GetStatusAsync(RequestContext context, ResponseBuilder response)
    {
        context.Arguments(0).End();
        leader.RequireManagedMember();
        RequireUpgradedLeader();
        return router.ExecuteAsync(context, response, async () =>
        {
            await node.ReadBarrierAsync(context.Token).ConfigureAwait(false);
            var (rules, servers) = Heard();
            response.Rows(3);
            foreach (var (id, report) in servers)
            {
                var own = report?.Logins?.Revision == rules.Revision ? report.Logins : null;
                response.Int32(id).Text(own switch
                {
                    _ when !rules.IsShared => "own files",
                    null => "unknown",
                    { Problem: not null } => "drift",
                    _ => "in force",
                }).Text(rules.IsShared ? own?.Problem : null);
            }
        });
    }

    private static LoginChange Present(LoginRules rules, LoginFile hba, LoginFile ident) =>
        rules.IsShared ? LoginChange.Of(rules) : new(hba.Content, ident.Content);

    private async ValueTask ChangeAsync(
        RequestContext context, ResponseBuilder response, Asked asked)
    {
        await router.ReadBarrierAsync(context).ConfigureAwait(false);
        RequireUpgradedLeader();
        var present = leader.RequireManaged().Logins;
        var (change, files) = asked.Action == "unset"
            ? (new([], [], "each server goes by its own login rules again"), default)
            : await PlanAsync(asked, present).ConfigureAwait(false);
        var wanted = change.ToRules(present.Revision);
        var next = context.As(RequestCode.SetLoginRules, SetArguments, values => values
            .Int64(wanted.Revision).Text(wanted.Hba).Text(wanted.Ident).Int64(files.Hba)
            .Int64(files.Ident).Text(change.Reason).Text(asked.Caller));
        await SetAsync(next, response).ConfigureAwait(false);
    }

    // Also returns which files of this server become the cluster's without having been named.
    private async Task<(LoginChange Change, LoginHashes Files)> PlanAsync(
        Asked asked, LoginRules present)
    {
        var (hba, ident) = await Files.ReadAsync().ConfigureAwait(false);
        if (!hba.AdmitsMembers)
        {
            throw LoginChange.Refusal(
                $"{LoginRules.HbaName} lacks pgraft's block with a rule for the role of "
                    + "\"pgraft.replication_conninfo\"",
                "Without it, the cluster's rules could lock the members out.",
                "If the cluster was set up by hand, run \"pgraft adopt\" on all hosts first. "
                    + "Otherwise copy the block from another server.",
                StatusCode.WrongState);
        }

        var before = Present(present, hba, ident);
        var after = Changed(before, asked, hba, ident);
        if (after.FindObstacle() is { } obstacle)
        {
            throw obstacle;
        }

        // Before the trial, which holds up the worker's main thread.
        _ = after.ToRules(present.Revision);
        if (await Files.TryAsync(after).ConfigureAwait(false) is { IsInvalid: true } complaint)
        {
            throw LoginChange.Refusal(
                $"{complaint.Line.Place} is not valid: {complaint.Message}",
                Words.OneLine(complaint.Line.Masked, 500),
                "Correct it. PostgreSQL's manual has the syntax under \"Client Authentication\".");
        }

        asked.Superuser.RequireAccess(before, after);
        bool isLoad = asked.Action == "load";
        return present.IsShared || (isLoad && asked is { Hba: null, Ident: null })
            ? (after, default)
            : (after, new(
                isLoad && asked.Hba is not null ? 0 : hba.Hash,
                isLoad && asked.Ident is not null ? 0 : ident.Hash));
    }

    private LoginChange Changed(LoginChange before, Asked asked, LoginFile hba, LoginFile ident)
    {
        IReadOnlyList<LoginLine>? Read(string? text, string name) =>
            text is null ? null : LoginChange.Read(text, name, Files.Role);

        return (asked.Action, asked.Ident ?? asked.Hba) switch
        {
            ("add", { } rule) => before.Add(rule, asked.Ident is not null, asked.Before),
            ("remove", { } rule) => before.Remove(rule, asked.Ident is not null),
            ("load", null) => before.Load(hba.Content, ident.Content),
            ("load", _) => before.Load(
                Read(asked.Hba, LoginRules.HbaName), Read(asked.Ident, LoginRules.IdentName)),
            _ => throw new PgraftException(
                StatusCode.BadArgument, "argument \"rule\" must not be null"),
        };
    }

    private T Ask<T>(FailoverState state, Func<LoginOrders, T> question) => leader.Use(
        (machine, cluster) => question(new(machine, state, cluster.Members, DatabaseLeader.NowMs)));

    private (LoginRules Rules, (int NodeId, DatabaseReport? Report)[] Servers) Heard()
    {
        var state = leader.RequireManaged();
        return (state.Logins, Ask(state, logins => logins.GetReports()));
    }

    // It would not know the request.
    private void RequireUpgradedLeader() => RequireUpgraded(
        p => p.Address.NodeId == node.LeaderId && p.DataVersion < DataVersions.WithLoginRules);

    private void RequireUpgraded(Func<PeerView, bool> isOld)
    {
        if (node.GetFacts().Peers.FirstOrDefault(isOld) is { } old)
        {
            throw LoginOrders.TooOld(old.Address.NodeId, old.DataVersion is not null);
        }
    }

    private sealed record Asked(
        string? Action, string? Hba, string? Ident, int? Before, LocalSuperuser Superuser,
        string? Caller);
}

// pgraft rotate: replaces the secret, the replication password and the authority while the cluster
// runs, and ends all tokens, so that a removed host has no way in.
//
// The order matters, because the old password can make a token, and a token gets all secrets. So
// the servers keep the new secrets apart, and answer no token, until the old password and its
// sessions are gone everywhere. Servers are reached through SQL. A witness has none, so it fetches
// the secrets with a new token, and its command then finishes the rotation for all.
// Threading: one thread; commands on several hosts may work on one rotation at once. Failure:
// CommandException. The same command continues, also on another server's host.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class Rotate(SetupOptions options, LocalServer host, Output output)
{
    public const string Verb = "rotate";

    private const string Advice = "The old secrets may still be valid. Correct that, or remove a "
        + "node that is lost, and run the same command again.";

    // Poolers get the authorities within two seconds, and do not report when they have them. So the
    // rotation gives them this much time.
    private static readonly TimeSpan PoolersTime = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan WitnessesRest = TimeSpan.FromSeconds(1);

    private readonly RotatingHost _host = new(host, output);

    public ExitCode RunOnServer()
    {
        var journal = Journal.Require(host, "by-hand.md");
        using var turn = OperationTable.Rotation.Begin(host, output, options);
        int ownId = journal.Membership.Member.NodeId;
        if (_host.Pending is not { } secrets)
        {
            secrets = new RotationPlan(new(host, output), output).Draft(ownId, options.IsConfirmed);
            _host.Advance(secrets);
        }
        else
        {
            output.Step("Rotate", "continues the rotation that has not finished");
        }

        var servers = new RotatingServers(
            Access, secrets, options.StallLimit, output);
        RotationState[] states = [];
        string? missing = null;
        Run(
            new(Progress.Preparing, () => states = Prepare(servers, ownId)),
            new("Replacing", () => ReplacePassword(servers, secrets, states)),
            new("Closing", () => missing = FindMissingWitnesses(servers, secrets, [])));
        if (missing is not null)
        {
            output.Step("Witness", $"{missing}; the old ones stay valid until then");
            var tokens = new Tokens(new(host, output), output);
            Run(new Step("Inviting", () => tokens.Print(Tokens.UsualTime, Verb)));
            return ExitCode.Unfinished;
        }

        Run(LastSteps(servers, secrets, ownId));
        return Report(secrets);
    }

    /// <param name="contact">Any server.</param>
    /// <param name="token">Reads the token. A rotation that is continued does not need one.</param>
    public ExitCode RunOnWitness(Endpoint contact, Func<JoinToken> token)
    {
        var settings = new WitnessSettings(host).ReadOwn();
        int ownId = int.Parse(settings["pgraft.node_id"], null);
        using var turn = OperationTable.WitnessRotation.Begin(host, output);
        var secrets = Fetch(contact, token);
        var servers = new RotatingServers(
            () => new(host, output) { Contacts = [contact], Login = new(secrets.Password) },
            secrets, options.StallLimit, output);
        if (!servers.Members().Any(member => member.NodeId == ownId && member.Role == "witness"))
        {
            throw new CommandException(
                ExitCode.Refused, $"node {ownId} is no witness of that cluster",
                "Run \"pgraft remove --here\", and join again.");
        }

        if (secrets.Authority is not null
            && settings.GetValueOrDefault("pgraft.tls_ca_key_file", "") == "")
        {
            throw new CommandException(
                ExitCode.Refused, "this witness has a certificate of yours, from the old authority",
                $"Run \"pgraft remove {ownId}\" and \"pgraft rotate\" on a server's host, and let "
                    + "the witness join again.");
        }

        output.Proceed();
        Run([
            new("Taking", () => _host.Advance(secrets with { Stage = RotationStage.Switched })),
            new("Closing", () => AwaitWitnesses(servers, secrets, ownId)),
            .. LastSteps(servers, secrets, lastId: 0),
            new("Cleaning", () => _host.Advance(secrets with { Stage = RotationStage.Finished })),
        ]);
        return Report(secrets);
    }

    private void Run(params Step[] steps) =>
        Runner.Complete(output, [.. steps.Select(step => step with { Advice = () => Advice })]);

    private void ReplacePassword(RotatingServers servers, NewSecrets secrets, RotationState[] all)
    {
        if (all.All(state => state.StageIn(secrets) < RotationStage.Closed))
        {
            servers.ReplacePassword();
            output.Step("Password", "is new; the old one's sessions and all tokens have ended");
        }
    }

    private void AwaitWitnesses(RotatingServers servers, NewSecrets secrets, int ownId)
    {
        output.Step("Witness", $"node {ownId} has the new secrets");
        Wait.For(output, options.StallLimit, () =>
        {
            string? missing = FindMissingWitnesses(servers, secrets, [ownId]);
            Wait.Pause(missing is null ? TimeSpan.Zero : WitnessesRest);
            return missing;
        });
    }

    // If this host's server is down, no job keeps its password file right.
    private ClusterAccess Access()
    {
        if (host.Postmaster is null)
        {
            _host.FollowPassword();
        }

        return new(host, output);
    }

    // Returns a sentence that names the witnesses without the new secrets, or null if there are
    // none. A server switches only after all witnesses have, so one that has switched is proof
    // enough, even if it has finished and deleted its list of them.
    private string? FindMissingWitnesses(RotatingServers servers, NewSecrets secrets, int[] own)
    {
        var states = servers.Advance(RotationStage.Closed, own);
        int[] missing =
        [
            .. Wait.Get(output, options.StallLimit, servers.Members)
                .Where(member => member.Role == "witness").Select(m => m.NodeId)
                .Except(states.SelectMany(state => state.Witnesses)),
        ];
        return missing is [] || states.Any(s => s.StageIn(secrets) >= RotationStage.Switched)
            ? null
            : $"node {string.Join(" and node ", missing)} must still get the new secrets";
    }

    private RotationState[] Prepare(RotatingServers servers, int ownId)
    {
        try
        {
            // A rotation that is continued skips the plan's checks, and this host may have been
            // removed since it began.
            var members = Wait.Get(output, options.StallLimit, servers.Members);
            RotationPlan.RequireListed(ownId, members);
            var states = servers.Advance(RotationStage.Prepared);
            output.Step("Servers", "all have the new secrets, and accept the old ones too");
            return states;
        }
        catch (CommandException e) when (e.Code == ExitCode.Refused)
        {
            _host.DropDraft();
            throw;
        }
    }

    // The rotation ends all tokens, so a witness that has begun one continues with the secrets that
    // it has saved if its token is refused.
    private NewSecrets Fetch(Endpoint contact, Func<JoinToken> token)
    {
        var pending = _host.Pending;
        Enrollment enrollment;
        try
        {
            enrollment = TokenLogin.FetchAny(contact, token());
        }
        catch (CommandException) when (pending is not null)
        {
            return pending;
        }

        if (enrollment.Rotation is not { } secrets)
        {
            return pending ?? throw new CommandException(
                ExitCode.Refused, "no rotation waits for a witness",
                "Begin one with \"pgraft rotate\" on a server's host.");
        }

        // The servers have finished the previous rotation, but this witness has missed its last
        // stage.
        if (pending is not null && pending.Secret == enrollment.Secret && pending.Id != secrets.Id)
        {
            output.Proceed();
            _host.Advance(pending with { Stage = RotationStage.Finished });
        }

        return secrets;
    }

    // The host of the command keeps the new secrets longest, so that the command can continue.
    private Step[] LastSteps(RotatingServers servers, NewSecrets secrets, int lastId) =>
    [
        new("Spreading", () => servers.Until(() =>
        {
            using var primary = servers.OpenPrimary();
            bool hasPoolers = primary.IsTrue("EXISTS (SELECT FROM pgraft.poolers)");
            Wait.Pause(hasPoolers ? PoolersTime : TimeSpan.Zero);
        })),
        new("Switching", () =>
        {
            servers.Advance(RotationStage.Switched);
            output.Step("Servers", "all require the new secret");
        }),
        new("Sealing", () => servers.Until(() =>
        {
            servers.RevokeTokens();
            using var primary = servers.OpenPrimary();
            PlanStore.Of(primary).Reseal(PlanKeys.In(host.Home).WithFirst(secrets.Secret));
        })),
        new("Finishing", () => servers.Advance(RotationStage.Finished, lastId: lastId)),
    ];

    private ExitCode Report(NewSecrets secrets)
    {
        string[] replaced = secrets.Authority is null
            ? ["secret", "password", "tokens"]
            : ["secret", "password", "tokens", "authority"];
        output.Result(
            new JsonObject { ["replaced"] = new JsonArray([.. replaced.Select(r => (JsonNode)r)]) },
            "The rotation has finished. No member accepts the old secret"
                + $"{(secrets.Authority is null ? "" : ", authority")}, password or tokens.");
        return ExitCode.Done;
    }
}

// Whether a rotation may begin, and what it replaces.
//
// Every server has to answer. One that is down would be locked out like the removed host, or else
// the old secrets would have to stay valid for it.
// Threading: one thread. Failure: CommandException, before anything is changed.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using static PgRaft.Cli.Commands.RotatingServers;

namespace PgRaft.Cli.Commands;

internal sealed class RotationPlan(ClusterAccess cluster, Output output)
{
    // Each generation begins by skipping so many terms (NewCluster.cs).
    private const long SkippedTerms = 1_000_000;

    // The program replaces only files that it has made.
    private const string Facts = $"""
        SELECT to_regproc('pgraft.rotate') IS NOT NULL AS has_function,
            current_setting('pgraft.previous_security', true) AS previous_security,
            current_setting('pgraft.cluster_secret_file') LIKE '%.pgraft/{Secrets.Secret}'
                AS has_layout,
            current_setting('pgraft.tls_ca_key_file') LIKE '%.pgraft/{Secrets.AuthorityKey}'
                AND current_setting('pgraft.tls_cert_file') LIKE '%.pgraft/{Secrets.Certificate}'
                AND current_setting('pgraft.tls_ca_file') LIKE '%.pgraft/{Secrets.Authority}'
                AS has_authority,
            {IsDelayed} AS is_delayed
        """;

    /// <summary>Returns a finding if the server has an unfinished rotation. "pgraft check" calls
    /// this for every server.</summary>
    public static IEnumerable<JsonNode> FindingsOf(int id, Session session) =>
        session.MayCall("pgraft.rotate") && session.Value("pgraft.rotate(NULL)") is not null
            ? [
                FindingRow.Of(
                    id, "warning", "rotate",
                    "a rotation has not finished, so the old secrets may still be valid",
                    "Run \"pgraft rotate\" on that node's host."),
            ]
            : [];

    public static void RequireListed(int ownId, MemberRow[] members)
    {
        if (!members.Any(member => member.NodeId == ownId))
        {
            throw new CommandException(
                ExitCode.Refused, $"node {ownId} was removed, and must not learn the new secrets",
                "Run this on a host that is still in the cluster.");
        }
    }

    /// <param name="ownId">This host's node.</param>
    /// <param name="isConfirmed">If it is true, the user is not asked.</param>
    public NewSecrets Draft(int ownId, bool isConfirmed)
    {
        using var primary = cluster.OpenPrimary();
        MemberRow[] members = cluster.Members(primary);
        RequireListed(ownId, members);
        var facts = members.Where(member => member.Role != "witness")
            .ToDictionary(m => m.NodeId, Ask);
        bool replacesAuthority = facts.Values.All(of => (bool)of["has_authority"]!);
        output.Step(
            "Plan",
            $"a new secret{(replacesAuthority ? ", authority" : "")} and replication password for "
                + $"node {string.Join(", ", members.Select(m => m.NodeId))}; all tokens end");
        if (!replacesAuthority)
        {
            output.Step("Plan", "the certificates are your own, and stay");
        }

        foreach (int id in members.Where(member => member.Role == "witness").Select(m => m.NodeId))
        {
            output.Step("Plan", $"node {id} is a witness, and needs one command on its host");
        }

        foreach (int id in facts.Keys.Where(id => (bool)facts[id]["is_delayed"]!))
        {
            output.Step("Warning", $"node {id} takes the old password until its delay has passed");
        }

        // A member that a recovery has left behind believes only a node that proves the old secret.
        // The term shows that the cluster has begun again, but not how, nor whether all old members
        // have come back. So this is only a warning.
        if (primary.IsTrue("(SELECT term >= $1::bigint FROM pgraft.health)", SkippedTerms))
        {
            output.Step(
                "Warning",
                "if \"pgraft recover\" has left members behind, they can no longer notice that. "
                    + "A majority of them that starts later takes writes; see rotate.md");
        }

        TellWhatStays(primary);
        output.Confirm("Writes continue meanwhile. Continue?", isConfirmed);
        return NewSecrets.Create(
            cluster.Login!, PlanKeys.In(cluster.Server.Home).Marks[0], replacesAuthority);
    }

    private JsonObject Ask(MemberRow server)
    {
        JsonObject facts;
        int id = server.NodeId;
        try
        {
            using var session = cluster.Login!.Open(AddressOf(server), Session.Patient);
            facts = session.Row(Facts);
        }
        catch (CommandException e)
        {
            throw new CommandException(
                ExitCode.Refused, $"node {id} does not answer, and would be locked out",
                $"Start it, or take it out of the cluster with \"pgraft remove {id}\".", e.Message);
        }

        (string Problem, string Hint)? obstacle =
            !(bool)facts["has_function"]! || facts["previous_security"] is null
                ? ("does not have release 1.3",
                    "Finish the upgrade, and run ALTER EXTENSION pgraft UPDATE.")
            : !(bool)facts["has_layout"]!
                ? ("has a secret that the program has not made",
                    "Replace it yourself; see \"Secure the members\" in by-hand.md.")
            : (string?)facts["previous_security"] != "off"
                ? ("admits members without the secret", "Finish \"pgraft adopt\" on all hosts.")
            : null;
        return obstacle is var (problem, hint)
            ? throw new CommandException(ExitCode.Refused, $"node {id} {problem}", hint)
            : facts;
    }

    private void TellWhatStays(Session primary)
    {
        foreach (var pooler in primary.Rows("SELECT name, address FROM pgraft.poolers"))
        {
            output.Step(
                "Stays",
                $"the password of {pooler!["name"]} at {pooler["address"]}; remove that pooler if "
                    + "its host is gone");
        }

        if (BackupReport.Read(primary) is { } plan)
        {
            output.Step("Stays", $"the access to {plan["repository"]}, with all WAL to come");
        }

        if (primary.IsTrue(
            "to_regrole($1) IS NOT NULL", $"pgraft_token_{JoinToken.SecretId}"))
        {
            output.Step("Stays", "the containers' PGRAFT_SECRET, unless you have changed it first");
        }

        output.Step("Stays", "the passwords of your own roles; see rotate.md");
    }
}

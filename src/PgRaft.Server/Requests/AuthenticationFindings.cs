// What is to be said of a Raft port that accepts any host. In a managed cluster such a host can
// name the server that standbys follow, and so get the replication password and the database.
// Threading: pure. Failure: none.
using PgRaft.Consensus;

namespace PgRaft.Server.Requests;

internal static class AuthenticationFindings
{
    private const string Subject = "pgraft.authenticate_members";
    private const string Danger = "any host that reaches pgraft.port can act as a member";

    public static IEnumerable<Finding> Of(NodeFacts facts) => facts.OpenPort switch
    {
        null => [],
        { Awaited: [] } =>
        [
            new Finding(
                Subject, null, "critical", $"{Danger}, and take over the database",
                "Set it to on and reload, on all members, in any order. This causes no failover.",
                Code: "authentication_off"),
        ],
        { Awaited: var awaited } =>
        [
            new Finding(
                Subject, null, "critical",
                $"{Danger} until all members have proved that they have the same database; "
                    + $"missing: node {string.Join(", node ", awaited)}",
                "Start these members. Members with different databases need pgraft.auth_enabled or "
                    + "pgraft.tls_enabled.",
                Code: "authentication_pending"),
        ],
    };
}

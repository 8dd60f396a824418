// pgraft adopt: gives a running server the program's layout, secrets and TLS, without a copy. The
// primary comes first, and prints the command for the other hosts.
//
// What happens depends on the server. One without pgraft begins the cluster (AdoptedPrimary) or
// joins it (AdoptedStandby). A member of a cluster that was set up by hand stays that member
// (AdoptedMember), and its cluster has both kinds of members until the command on the last host
// ends that phase everywhere.
// Threading: one thread. Failure: CommandException; see Runner.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal static class Adopt
{
    public const string Verb = "adopt";

    /// <summary>In SQL: whether the server still works with members that are not adopted.</summary>
    public const string IsMixed = "EXISTS (SELECT FROM pg_settings WHERE name = "
        + $"'pgraft.previous_security' AND sourcefile LIKE '%.pgraft/{MemberFiles.Adoption}')";

    private const string HasLayout = "current_setting('pgraft.data_dir') LIKE '%.pgraft/raft'";

    /// <param name="options">What the user has chosen.</param>
    /// <param name="server">It must be running, unless an adoption is continued.</param>
    /// <param name="output">Shows the progress and the result.</param>
    /// <param name="contact">An adopted member; null on the first host.</param>
    /// <param name="token">It is not read when an adoption is continued.</param>
    public static ExitCode Run(
        SetupOptions options, LocalServer server, Output output, Endpoint? contact,
        Func<JoinToken> token)
    {
        using var turn = OperationTable.Adoption.Begin(server, output, options);
        var journal = Journal.Read(server) ?? new AdoptPlan(options, server, output)
            .Begin(contact, contact is null ? null : TokenLogin.Fetch(contact, token()));
        journal.RequireSame(Verb, options);
        var (membership, progress) = (journal.Membership, journal.Progress);
        journal.RequireOwnData();
        progress.Contact = progress.Contact is null ? null : contact ?? progress.Contact;
        new Runner(OperationTable.Of(journal, options, output)).Complete();
        StopUnit.Of(server)?.Add(output);
        Files.Delete($"{server.Home}/{MemberFiles.Enrollment}");
        var cluster = new ClusterAccess(server, output);
        int id = membership.Member.NodeId;
        int[] remaining = EndMixedPhase(cluster, options.StallLimit, output);
        output.Step("Cluster", $"{membership.Cluster}; this server is node {id}");
        if (contact is null && (remaining is not [] || progress.Former?.Role == FormerRole.Primary))
        {
            return new Tokens(cluster, output).Print(Tokens.UsualTime, Verb);
        }

        var result = Wait.Get(output, options.StallLimit, () =>
        {
            using var session = cluster.Open();
            return session.Row("SELECT state, reason, survives FROM pgraft.database");
        });
        result["node_id"] = id;
        result["remaining"] = new JsonArray([.. remaining.Select(other => (JsonNode)other)]);
        output.Result(result, $"Node {id} is adopted. " + (remaining is []
            ? $"State of the database: {result["state"]}."
            : $"Still to adopt, or unreachable: node {string.Join(", node ", remaining)}."));
        return ExitCode.Done;
    }

    public static Operation Of(Journal journal, SetupOptions options, Output output) =>
        journal.Progress.Former?.Role switch
        {
            FormerRole.Primary => new AdoptedPrimary(journal, options, output),
            FormerRole.Standby => new AdoptedStandby(journal, options, output),
            _ => new AdoptedMember(journal, options, output),
        };

    // Ends the mixed phase if all members are adopted, and otherwise returns those that are
    // missing. Only an adopted member can be asked with pgraft's role.
    private static int[] EndMixedPhase(ClusterAccess cluster, TimeSpan stallLimit, Output output)
    {
        var sessions = Wait.Get(output, stallLimit, () =>
        {
            using var any = cluster.Open();
            return cluster.Members(any)
                .Where(m => m.Role is not ("witness" or "replica")).ToArray();
        }).ToDictionary(m => m.NodeId, m => TryOpen(cluster, m.Address));
        try
        {
            Session[] mixed = [.. sessions.Values.OfType<Session>().Where(s => s.IsTrue(IsMixed))];
            int[] remaining =
                [.. sessions.Keys.Where(id => sessions[id]?.IsTrue(HasLayout) != true)];
            if (mixed is [] || remaining is not [])
            {
                return mixed is [] ? [] : remaining;
            }

            // The members change one at a time, because each standby has to connect again with the
            // new role.
            foreach (var session in mixed)
            {
                session.Execute("SELECT pgraft.finish_adoption()::text");
                Wait.For(output, stallLimit, () => WhyNotFinished(session));
            }

            output.Step("Security", "all members now require the secret and TLS");
            return [];
        }
        finally
        {
            sessions.Values.ToList().ForEach(session => session?.Dispose());
        }
    }

    private static string? WhyNotFinished(Session session) =>
        session.IsTrue(IsMixed) ? $"{session.Server} has not reloaded its configuration"
        : session.IsTrue(
            """
            NOT pg_is_in_recovery() OR EXISTS (SELECT FROM pg_stat_wal_receiver
                WHERE status = 'streaming' AND strpos(conninfo, $1) > 0)
            """,
            $"user={ReplicationLogin.Role}")
            ? null
        : $"{session.Server} does not stream as {ReplicationLogin.Role} yet; see its log";

    private static Session? TryOpen(ClusterAccess cluster, string? address)
    {
        try
        {
            return Endpoint.OfMember(address) is { } member
                ? cluster.Login!.Open(member, Session.Patient)
                : null;
        }
        catch (CommandException)
        {
            return null;
        }
    }
}

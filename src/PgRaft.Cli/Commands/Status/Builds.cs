// Which build each member runs, for the status. Until the extension is updated to 1.4 only their
// releases are known, and that is when members differ most.
// Threading: one thread. Failure: what a server refuses to tell is unknown.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Server.Hosting;

namespace PgRaft.Cli.Commands;

internal static class Builds
{
    /// <summary>Gives each member its "build" and its "release", which are null if unknown.
    /// </summary>
    public static void AddTo(JsonArray members, Session session)
    {
        var builds = session.MayCall("pgraft.get_builds")
            ? Ask(session, "build", "pgraft.get_builds()")
            : [];
        var releases = Ask(session, "version", "pgraft.endpoint_health");
        foreach (var member in members)
        {
            int id = (int)member!["node_id"]!;
            string? build = builds.GetValueOrDefault(id);
            member["build"] = build;
            member["release"] =
                build is null ? releases.GetValueOrDefault(id) : BuildName.ReleaseOf(build);
        }
    }

    /// <summary>The column is empty unless members are known to differ.</summary>
    public static string TextOf(JsonNode member, JsonArray members) =>
        !Differ(members, "build") && !Differ(members, "release") ? ""
        : (string?)member["build"]
            ?? (member["release"] is { } release ? $"{release}+unknown" : "unknown");

    private static bool Differ(JsonArray members, string key) =>
        members.Select(member => (string?)member![key]).OfType<string>().Distinct().Count() > 1;

    private static Dictionary<int, string?> Ask(Session session, string column, string source)
    {
        try
        {
            return session.Rows($"SELECT DISTINCT ON (node_id) node_id, {column} FROM {source}")
                .ToDictionary(row => (int)row!["node_id"]!, row => (string?)row![column]);
        }
        catch (CommandException e) when (e.SqlState is not null)
        {
            return [];
        }
    }
}

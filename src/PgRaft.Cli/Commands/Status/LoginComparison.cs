// Finds, for pgraft check, where a server admits different clients than the primary does. Such a
// difference shows only at the next change of the primary, when it is too late.
// Threading: servers may be read at the same time. Failure: CommandException from a server that
// does not answer.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Commands;

/// <summary>A row of pgraft.get_logins().</summary>
/// <param name="Source">pg_hba.conf, pg_ident.conf, or the name of a setting.</param>
/// <param name="Text">The rule without its passwords, or the setting's value.</param>
/// <param name="Secrets">A hash of those passwords; null if there are none or they are
/// hidden.</param>
internal readonly record struct LoginFact(string Source, string Text, string? Secrets = null);

internal sealed class LoginComparison
{
    private const string Hba = "pg_hba.conf";
    private const string Ident = "pg_ident.conf";
    private const int MostPerFile = 5;

    private const string AdviceOnRules =
        "Logins would change with the primary. Run \"pgraft hba load\" on the host with the right "
        + "rules to give them to all servers, or edit the file and reload.";

    private const string AdviceOnTls =
        "Clients that depend on it would fail after a change of the primary. Give all servers the "
        + "same, and reload.";

    // The facts by node id. They are null for a server that cannot report them.
    private readonly SortedDictionary<int, LoginFact[]?> _servers = [];

    public void Read(int nodeId, Session session) => Add(
        nodeId,
        session.MayCall("pgraft.get_logins")
            ? [
                .. session.Rows("SELECT * FROM pgraft.get_logins()").Select(row => new LoginFact(
                    $"{row!["source"]}", $"{row["fact"]}", (string?)row["secrets"])),
            ]
            : null);

    public void Add(int nodeId, LoginFact[]? facts)
    {
        lock (_servers)
        {
            _servers[nodeId] = facts;
        }
    }

    /// <param name="primaryId">The server to compare the others with. If it was not read, the first
    /// one that was is used.</param>
    public IEnumerable<JsonNode> Findings(int? primaryId)
    {
        var model = _servers.Where(s => s.Value is not null).OrderBy(s => s.Key != primaryId)
            .FirstOrDefault();
        return _servers.Where(s => s.Key != model.Key && _servers.Count > 1).SelectMany(
            server => server.Value is null
                ? [
                    FindingRow.Of(
                        server.Key, "notice", "login rules", "they were not compared",
                        "That needs version 1.3 of the extension, and the role pgraft_admin.",
                        code: "logins_not_compared"),
                ]
                : server.Value.Concat(model.Value!).Select(f => f.Source).Distinct().SelectMany(
                    source => Differences(
                        source, [.. server.Value.Where(f => f.Source == source)],
                        [.. model.Value!.Where(f => f.Source == source)], $"node {model.Key}")
                    .Select(text => FindingRow.Of(
                        server.Key, "warning", source, text,
                        source is Hba or Ident ? AdviceOnRules : AdviceOnTls,
                        code: "logins_differ"))));
    }

    private static string[] Differences(
        string source, LoginFact[] own, LoginFact[] model, string other)
    {
        string[] ownTexts = [.. own.Select(f => f.Text).Distinct()];
        string[] modelTexts = [.. model.Select(f => f.Text).Distinct()];
        if (source is not (Hba or Ident))
        {
            return ownTexts is [var here] && modelTexts is [var there] && here != there
                ? [$"it is {here} here, but {there} on {other}"]
                : [];
        }

        string[] found =
        [
            .. modelTexts.Except(ownTexts).Select(t => $"it lacks this rule of {other}: {t}"),
            .. ownTexts.Except(modelTexts).Select(t => $"it has a rule that {other} lacks: {t}"),

            // Order matters only in pg_hba.conf, where the first rule that matches counts.
            .. ownTexts.Intersect(modelTexts).Zip(modelTexts.Intersect(ownTexts))
                .Where(pair => source == Hba && pair.First != pair.Second).Take(1)
                .Select(pair => $"it has \"{pair.First}\" before \"{pair.Second}\", and {other} "
                    + "has the opposite order"),
            .. own.Where(f => f.Secrets is not null && !model.Contains(f)
                    && model.Any(m => m.Text == f.Text && m.Secrets is not null))
                .Select(f => $"this rule has another password than on {other}: {f.Text}"),
        ];
        return found.Length > MostPerFile
            ? [.. found[..MostPerFile], $"and {found.Length - MostPerFile} more differences"]
            : found;
    }
}

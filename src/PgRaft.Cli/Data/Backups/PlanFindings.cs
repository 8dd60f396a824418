// What "pgraft check" says about a plan that release 1.3 has stored. Such a plan keeps working as
// it did, so the administrator is told what it really does.
// Threading: one thread. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Data;

internal static class PlanFindings
{
    public static IEnumerable<JsonNode> Of(int id, Session session) =>
        session.MayCall("pgraft.get_records") ? Of(id, new PlanRecord(session).ReadShown()) : [];

    public static IEnumerable<JsonNode> Of(int id, JsonNode? record)
    {
        if (record?["misnamed"] is { } name)
        {
            yield return FindingRow.Of(
                id, "warning", "backup",
                $"the backups are in {record["repository"]}, as the file of options has said, and "
                    + $"not in {name}",
                "Run \"pgraft backup setup\" with --repo and --repo-options that name one place.",
                "backup_place");
        }

        if ($"{record?["has_unused_passphrase"]}" == "true")
        {
            yield return FindingRow.Of(
                id, "warning", "backup",
                "the backups are not encrypted, although their options have a passphrase",
                "Run \"pgraft backup setup\" with a new --repo, a new passphrase and "
                    + "repo1-cipher-type=aes-256-cbc. Or give it the options without a passphrase.",
                "backup_encryption");
        }

        if (record is not null && $"{record["is_tuned"]}" != "true")
        {
            yield return FindingRow.Of(
                id, "notice", "backup", "archiving and backups do not use pgraft's tuning",
                "\"pgraft backup setup --tuning on\" makes them parallel, without a restart.",
                "backup_tuning");
        }
    }
}

// What the cluster remembers of its file: which settings are the file's, how far each part was
// reached, and the differences that were left.
//
// It is a record of the cluster. Until the extension is updated from release 1.3, it is that
// release's comment on the role pgraft_join, which every user can read, and which therefore names
// the differences without describing them.
// Threading: immutable; hosts that write at once take turns by compare-and-set. Failure:
// CommandException.
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using PgRaft.Cli.Client;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

/// <param name="WrittenMs">When the first container that applied the file had got it.</param>
/// <param name="Settings">The digest of that part if it was in force, and with "begun" before it
/// if the cluster has only stored it.</param>
/// <param name="Names">The settings that a file has named, until they are taken back.</param>
/// <param name="LoginRules">As for the settings.</param>
/// <param name="Backups">The digest of that part, if it was reached.</param>
/// <param name="File">The digest of the whole file.</param>
/// <param name="Rules">The same as the names for the rules of failover, which release 1.3 must not
/// find among those.</param>
/// <param name="Limits">The value to which each of the five limits goes back.</param>
/// <param name="Differences">It is null if no comparison was made.</param>
internal sealed record Fulfilled(
    long WrittenMs = 0, string? Settings = null, string[]? Names = null, string? LoginRules = null,
    string? Backups = null, string? File = null, string[]? Rules = null,
    Dictionary<string, string>? Limits = null, Mismatch[]? Differences = null)
{
    /// <summary>The revision of the record that was read, or 0 if there was none.</summary>
    [JsonIgnore]
    public long Revision { get; init; }

    public static Fulfilled Read(Session session, bool isLinearizable = false) =>
        session.MayCall("pgraft.get_records")
        && Records.Of(session)?.Find(FileRecord.Name, isLinearizable) is { } record
            ? Parse(record.Value) with { Revision = record.Revision }
            : Parse((string?)session.Value(
                "shobj_description(to_regrole('pgraft_join')::oid, 'pg_authid')") ?? "");

    /// <summary>A text that somebody has damaged counts as none, so that it gets
    /// replaced.</summary>
    public static Fulfilled Parse(string text)
    {
        try
        {
            return text.Split('\n', 2)[^1] is ['{', ..] json
                ? JsonSerializer.Deserialize(json, FileJson.Default.Fulfilled)!
                : new();
        }
        catch (JsonException)
        {
            return new();
        }
    }

    public static JsonNode? JsonOf(Mismatch[]? differences) => differences is null
        ? null
        : JsonSerializer.SerializeToNode(differences, FileJson.Default.MismatchArray);

    /// <summary>Returns what "pgraft status" prints of <see cref="JsonOf"/>.</summary>
    public static string[] LinesOf(JsonNode? differences) =>
        differences?.As(FileJson.Default.MismatchArray) is [_, ..] all
            ? ["", "As last compared, the cluster differs from its file:",
                .. all.Select(each => $"  {each}")]
            : [];

    public static IEnumerable<JsonNode> FindingsOf(Session session) =>
        (Read(session).Differences ?? []).Select(difference => FindingRow.Of(
            (int)session.Value("current_setting('pgraft.node_id')::integer")!, "warning",
            "cluster file", $"{difference}",
            "Correct the file or the cause. A container tries again automatically; on a host, run "
                + "\"pgraft apply\" again.",
            code: "file_differs"));

    /// <summary>Whether a container's file is older than the one that was applied last.</summary>
    public bool Supersedes(WantedState wanted) =>
        wanted.File != File && wanted.WrittenMs < WrittenMs;

    public string ToRecord() => $"{Differences?.Length}\n"
        + (ToJson() is { Length: < ClusterRecords.MostValueBytes - 10 } json ? json : ToBrief());

    /// <summary>Stores this in place of what was read, unless both are the same.</summary>
    public void Replace(Fulfilled before, Session local)
    {
        if (Records.Of(local) is not { } records)
        {
            ReplaceComment(before, local);
        }
        else if ((before.Revision == 0 || before.ToRecord() != ToRecord())
            && records.Set(FileRecord.Name, before.Revision, ToRecord()) is null)
        {
            throw new CommandException(
                ExitCode.Unfinished, "another host is applying a file at the same time",
                "Run this again when that has finished.");
        }
    }

    private string ToJson() => JsonSerializer.Serialize(this, FileJson.Default.Fulfilled);

    private string ToBrief() => (this with
    {
        Differences = Differences?
            .Select(each => each with { Text = "see \"pgraft apply\"", Reason = null }).ToArray(),
    }).ToJson();

    private void ReplaceComment(Fulfilled before, Session local)
    {
        if (before.ToBrief() == ToBrief())
        {
            return;
        }

        if (local.IsTrue("pg_is_in_recovery()"))
        {
            throw new CommandException(
                ExitCode.Refused, "a standby's host needs the extension's version 1.4 for this",
                "Continue on the primary's host, or run ALTER EXTENSION pgraft UPDATE.");
        }

        local.AllowWrites();
        local.CommitLocallyIfAlone();
        local.Execute(
            (string)local.Value("format('COMMENT ON ROLE pgraft_join IS %L', $1)", ToBrief())!);
    }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower)]
[JsonSerializable(typeof(Fulfilled))]
internal sealed partial class FileJson : JsonSerializerContext;

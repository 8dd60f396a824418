// The cluster's record "site", which exists while a change of site is unfinished.
//
// The lists of members and read replicas show how far the change is. But they lack the address of a
// server that does not report, and for a moment a server is on neither list. The record has both,
// so that any host can continue. Its revision tells a command that another one has taken over.
// Threading: immutable. Failure: CommandException.
using System.Text.Json;
using System.Text.Json.Serialization;
using PgRaft.Cli.Client;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

/// <summary>A member or a read replica, as its host has described it.</summary>
internal sealed record SiteServer(
    int NodeId, Endpoint Server, Endpoint Raft, string Zone, bool IsDelayed, bool MayBePrimary)
{
    public bool IsCalled(string name) => name == $"{NodeId}" || name == $"{Server}";
}

/// <param name="Generation">A backup has the record too, and it means nothing after a restore.
/// </param>
/// <param name="Members">The servers that are to be the members.</param>
/// <param name="Unlisted">The servers that the command may have taken off their list. Any other
/// that is missing was removed by the administrator, and must not come back.</param>
/// <param name="Servers">All members and read replicas, except witnesses.</param>
internal sealed record SiteRecord(
    string Generation, int[] Members, int[] Unlisted, SiteServer[] Servers)
{
    public const string Name = "site";
    public const string Unreadable = "the record of an unfinished change of site cannot be read";

    [JsonIgnore]
    public SiteServer[] Here => [.. Members.Select(id => Servers.First(s => s.NodeId == id))];

    [JsonIgnore]
    public SiteServer[] Elsewhere => [.. Servers.Except(Here)];

    [JsonIgnore]
    public SiteServer? Successor => Here.FirstOrDefault(server => server.MayBePrimary);

    [JsonIgnore]
    public string ReplicaOf => string.Join(',', Here.Select(s => $"{s.NodeId}={s.Raft}"));

    [JsonIgnore]
    public string Ways =>
        $"\"pgraft {SiteChange.Verb} {string.Join(' ', Members)}\" continues it on any server's "
        + "host. With the other site's servers, that command takes it back.";

    /// <summary>Returns null unless this generation has an unfinished change.</summary>
    public static SiteRecord? Parse(string? text, string? generation)
    {
        try
        {
            return JsonSerializer.Deserialize(text ?? "null", SiteJson.Default.SiteRecord)
                is { } record && record.Generation == generation ? record : null;
        }
        catch (JsonException e)
        {
            throw new CommandException(
                ExitCode.Refused, Unreadable, "Use the release that has begun it.", e.Message);
        }
    }

    /// <summary>Returns the unfinished change as this server knows it, or null.</summary>
    public static (SiteRecord Record, long Revision)? Read(Session session) =>
        session.MayCall("pgraft.get_records") && Records.Of(session)?.Find(Name) is { } found
        && Parse(found.Value, GenerationId.Ask(session)?.Text) is { } record
            ? (record, found.Revision)
            : null;

    /// <summary>The sentences for the status, or null if no change is unfinished.</summary>
    public static string? Describe(Session session, MemberRow[] rows) =>
        Read(session) is var (record, _)
            ? "A change of site has not finished. Unless it is still running, "
                + (rows.LackLeader() ? record : record.WithoutRemoved(rows)).Ways
            : null;

    public string ToJson() => JsonSerializer.Serialize(this, SiteJson.Default.SiteRecord);

    // If no server of the new site is left, the change can only end with the present members.
    private SiteRecord WithoutRemoved(MemberRow[] rows)
    {
        int[] left = [.. Members.Intersect(rows.Select(row => row.NodeId).Concat(Unlisted))];
        var voters = rows.Where(row => row.Role is not (MemberRows.Replica or "witness"));
        return this with { Members = left is [] ? [.. voters.Select(row => row.NodeId)] : left };
    }
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(SiteRecord))]
[JsonSerializable(typeof(SiteFacts))]
internal sealed partial class SiteJson : JsonSerializerContext;

// The extension's views as typed records. A column that an older extension lacks is null.
// Threading: immutable. Failure: CommandException.
using System.Text.Json;
using System.Text.Json.Serialization;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Client;

/// <summary>A row of pgraft.cluster.</summary>
internal sealed record MemberRow(
    int NodeId, string? Zone, string? Address, string Role, string? Sync, int? Timeline,
    long? LagBytes, double? LagSeconds, string? Note, string? NoteCode)
{
    public string? NoteCode { get; init; } = NoteCode ?? OldSentences.CodeOf(Note);

    /// <summary>It is null if the address is not known.</summary>
    [JsonIgnore]
    public Endpoint? Server => Endpoint.OfMember(Address);

    /// <summary>Missing slots are no reason to keep readers away.</summary>
    public bool IsFitForReads => Note is null || NoteCode == NoteCodes.LacksSlots;
}

/// <summary>The row of pgraft.database.</summary>
internal sealed record SummaryRow(
    string State, bool? TakesWrites, string Reason, string? ReasonCode)
{
    public string? ReasonCode { get; init; } = ReasonCode ?? OldSentences.CodeOf(Reason);

    /// <summary>It is null if writes work.</summary>
    public string? WhyNoWrites => TakesWrites == true ? null : Reason;
}

/// <summary>The row of pgraft.restart.</summary>
internal sealed record RestartRow(string State, string? Reason, string? ReasonCode)
{
    public string? ReasonCode { get; init; } = ReasonCode ?? OldSentences.CodeOf(Reason);
}

internal static class ViewRows
{
    public static MemberRow[] ReadMembers(this Session session) => session.Rows("""
        SELECT *, extract(epoch FROM lag)::float8 AS lag_seconds
        FROM pgraft.cluster ORDER BY node_id
        """).Deserialize(ViewJson.Default.MemberRowArray)!;

    public static SummaryRow ReadDatabase(this Session session) =>
        session.Row("TABLE pgraft.database").Deserialize(ViewJson.Default.SummaryRow)!;

    public static RestartRow ReadRestart(this Session session) =>
        session.Row("TABLE pgraft.restart").Deserialize(ViewJson.Default.RestartRow)!;
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, IgnoreReadOnlyProperties = true)]
[JsonSerializable(typeof(MemberRow[]))]
[JsonSerializable(typeof(SummaryRow))]
[JsonSerializable(typeof(RestartRow))]
internal sealed partial class ViewJson : JsonSerializerContext;

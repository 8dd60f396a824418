// The extension's views as typed records. A column that an older extension lacks is null.
// Threading: immutable. Failure: CommandException.
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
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
    string State, bool? TakesWrites, string Reason, string? ReasonCode, string? Survives)
{
    public string? ReasonCode { get; init; } = ReasonCode ?? OldSentences.CodeOf(Reason);

    /// <summary>Takes a result that has the view's columns among others.</summary>
    public static SummaryRow Of(JsonObject result) =>
        result.Deserialize(ViewJson.Default.SummaryRow)!;

    /// <summary>It is null if writes work. A pause for the archive does not count, because the
    /// primary still serves readers and the program.</summary>
    public string? WhyNoWrites =>
        TakesWrites == true || ReasonCode == ReasonCodes.ArchiveFull ? null : Reason;
}

/// <summary>The row of pgraft.restart.</summary>
internal sealed record RestartRow(string State, string? Reason, string? ReasonCode)
{
    public string? ReasonCode { get; init; } = ReasonCode ?? OldSentences.CodeOf(Reason);
}

/// <summary>A row of pgraft.cluster, with the Raft address from pgraft.nodes. A read replica has
/// none.</summary>
internal sealed record NodeRow(
    int NodeId, string Role, string? Note, string? Address, string? Host, int? RaftPort)
{
    [JsonIgnore]
    public Endpoint? Server => Endpoint.OfMember(Address);
}

/// <summary>The row of pgraft.failover.</summary>
internal sealed record FailoverRow(string? Mode, int? PrimaryId, int? SuccessorId, bool? IsPaused);

/// <summary>The row of pgraft.health.</summary>
internal sealed record HealthRow(string? Worker, bool? Quorum);

/// <summary>A row of pgraft.poolers.</summary>
internal sealed record PoolerRow(
    string Name, string Address, string? PoolMode, string? State, bool? KeepsPrepared);

/// <summary>A row of pgraft.login_rules.</summary>
internal sealed record RuleRow(string File, int Number, string Rule, string? Comment);

/// <summary>A row of pgraft.config_status or pgraft.login_rules_status.</summary>
internal sealed record StateRow(
    int NodeId, string State, string? PendingRestart = null, string? Problem = null);

internal static class ViewRows
{
    public static NodeRow[] ReadNodes(this Session session) => session.Rows("""
        SELECT node_id, role, note, c.address, n.address AS host, n.port AS raft_port
        FROM pgraft.cluster c LEFT JOIN pgraft.nodes n USING (node_id) ORDER BY node_id
        """).As(ViewJson.Default.NodeRowArray);

    public static FailoverRow ReadFailover(this Session session) =>
        session.Row("SELECT *, maintenance_until > now() AS is_paused FROM pgraft.failover")
            .As(ViewJson.Default.FailoverRow);

    public static HealthRow ReadHealth(this Session session) =>
        session.Row("SELECT worker, quorum FROM pgraft.health").As(ViewJson.Default.HealthRow);

    public static PoolerRow[] ReadPoolers(this Session session) => !session.HasPoolers ? []
        : session.Rows("TABLE pgraft.poolers ORDER BY address").As(ViewJson.Default.PoolerRowArray);

    /// <summary>This is also for rows that are printed as the server has sent them.</summary>
    public static T As<T>(this JsonNode rows, JsonTypeInfo<T> type) => rows.Deserialize(type)!;

    public static MemberRow[] ReadMembers(this Session session) => session.Rows("""
        SELECT *, extract(epoch FROM lag)::float8 AS lag_seconds
        FROM pgraft.cluster ORDER BY node_id
        """).Deserialize(ViewJson.Default.MemberRowArray)!;

    public static bool LackLeader(this MemberRow[] rows) =>
        rows.Any(row => row.NoteCode == NoteCodes.NoLeader);

    public static SummaryRow ReadDatabase(this Session session) =>
        SummaryRow.Of(session.Row("TABLE pgraft.database"));

    public static RestartRow ReadRestart(this Session session) =>
        session.Row("TABLE pgraft.restart").Deserialize(ViewJson.Default.RestartRow)!;
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, IgnoreReadOnlyProperties = true)]
[JsonSerializable(typeof(MemberRow[]))]
[JsonSerializable(typeof(SummaryRow))]
[JsonSerializable(typeof(RestartRow))]
[JsonSerializable(typeof(NodeRow[]))]
[JsonSerializable(typeof(FailoverRow))]
[JsonSerializable(typeof(HealthRow))]
[JsonSerializable(typeof(PoolerRow[]))]
[JsonSerializable(typeof(RuleRow[]))]
[JsonSerializable(typeof(StateRow[]))]
internal sealed partial class ViewJson : JsonSerializerContext;

// One running operation, as the cluster's record "operation/ID" has it, and the rules by which
// operations wait for each other.
// Threading: immutable. Failure: none.
using System.Text.Json;
using System.Text.Json.Serialization;
using PgRaft.Cli.Host;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Steps;

/// <param name="Command">Such as "pgraft reinit".</param>
/// <param name="NodeId">It is null on a host that is no member yet.</param>
/// <param name="Host">The host's name, for people.</param>
/// <param name="Reserves">See <see cref="OperationKind"/>.</param>
/// <param name="Excludes">See <see cref="OperationKind"/>.</param>
/// <param name="Space">See <see cref="Processes.Space"/>.</param>
/// <param name="Pid">The command's process.</param>
/// <param name="Start">See <see cref="Processes.StartOf"/>.</param>
internal sealed record Holder(
    string Command, int? NodeId, string Host, Claims Reserves, Claims Excludes, string Space,
    int Pid, string? Start)
{
    public const string Prefix = "operation/";

    /// <summary>A holder that has not renewed its record for so long is gone.</summary>
    public const int LeaseMs = 30_000;

    /// <summary>Its place in the queue: the revision of the record's first version, which itself
    /// has null here.</summary>
    public long? Ticket { get; init; }

    /// <summary>It is false while the operation waits for its turn.</summary>
    public bool IsRunning { get; init; }

    [JsonIgnore]
    public string Text => $"\"{Command}\" on {(NodeId is null ? Host : $"node {NodeId}")}";

    /// <summary>A rehearsal changes nothing, so one that is interrupted leaves no work.</summary>
    [JsonIgnore]
    public bool IsRehearsal => Command.EndsWith(" --check", StringComparison.Ordinal);

    public static Holder OfThisProcess(OperationKind kind, int? nodeId) => new(
        $"pgraft {kind.Name}", nodeId, Environment.MachineName, kind.Reserves, kind.Excludes,
        Processes.Space, Environment.ProcessId, Processes.StartOf(Environment.ProcessId));

    /// <summary>A record that cannot be read excludes everything until its lease ends.</summary>
    public static Holder Of(ClusterRecord record)
    {
        try
        {
            var holder = JsonSerializer.Deserialize(record.Value, HolderJson.Default.Holder)
                ?? throw new JsonException();
            return holder with { Ticket = holder.Ticket ?? record.Revision };
        }
        catch (JsonException)
        {
            return new(record.Name, null, "an unknown host", Claims.All, Claims.All, "", 0, null)
            {
                IsRunning = true,
            };
        }
    }

    public string ToJson() => JsonSerializer.Serialize(this, HolderJson.Default.Holder);

    /// <summary>On the holder's own host there is no need to wait for the end of the lease, also
    /// after a reboot.</summary>
    /// <param name="silentMs">The age of the record.</param>
    /// <param name="ownNodeId">The node on the caller's host.</param>
    public bool IsGone(long silentMs, int? ownNodeId) => silentMs > LeaseMs
        || (Space == Processes.Space
            ? Processes.StartOf(Pid) != Start
            : NodeId is not null && NodeId == ownNodeId);

    public bool WaitsFor(Holder other) => (other.IsRunning || other.Ticket < Ticket)
        && ((Reserves & other.Excludes) | (Excludes & other.Reserves)) != Claims.None;
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(Holder))]
internal sealed partial class HolderJson : JsonSerializerContext;

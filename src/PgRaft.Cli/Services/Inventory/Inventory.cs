// What the role for Ansible gives to "pgraft inventory plan", and what it gets back. None of it is
// stored. Hosts of neighbouring releases meet here, so unknown keys are ignored.
// Threading: immutable. Failure: none.
using System.Text.Json.Serialization;

namespace PgRaft.Cli.Services;

internal enum Goal
{
    Setup,
    Update,
    Upgrade,
}

/// <summary>What a host is meant to run. A pooler may share the host of a member.</summary>
internal enum Duty
{
    Server,
    Witness,
    Pooler,
}

internal sealed record ListedPooler(string Name, string? Host, bool IsSilent);

/// <summary>The cluster, as a primary with a majority lists it. Its identity differs between two
/// databases, and between two generations of one.</summary>
internal sealed record Listing(
    string Identity, string Name, int Major, Endpoint Primary, Seat[] Seats,
    ListedPooler[] Poolers);

/// <summary>What a host has for one duty. The directory is null if there is no server at all.
/// </summary>
internal sealed record Holding(Duty Duty, Contents Contents, string? Directory = null)
{
    public int? Major { get; init; }

    public int? Port { get; init; }

    public bool IsRunning { get; init; }

    /// <summary>A pooler has the node id 0.</summary>
    public Seat? Own { get; init; }

    public string? Zone { get; init; }

    public string? PoolerName { get; init; }

    public string? PoolMode { get; init; }

    /// <summary>The command that a server has to finish.</summary>
    public string? Pending { get; init; }

    /// <summary>Only a server that runs and finds its primary has this.</summary>
    public Listing? Cluster { get; init; }
}

/// <summary>The variables of a host that has answered, and its answers.</summary>
internal sealed record HostEntry(
    string Address, Holding[] Found, string Zone = "", string PoolMode = "",
    Dictionary<string, string[]>? Options = null);

/// <param name="Goal">Which playbook runs.</param>
/// <param name="Name">The cluster's name.</param>
/// <param name="Major">The version of PostgreSQL that is wanted.</param>
/// <param name="Groups">All hosts of the inventory, by their names there.</param>
/// <param name="Chosen">Those that no --limit leaves out.</param>
/// <param name="Hosts">Those that have answered.</param>
/// <param name="FileName">The name of the cluster's file, or empty if there is none.</param>
/// <param name="FileText">Its contents.</param>
internal sealed record Inventory(
    Goal Goal, string Name, int Major, Dictionary<Duty, string[]> Groups, string[] Chosen,
    Dictionary<string, HostEntry> Hosts, string FileName = "", string FileText = "");

/// <summary>A command for a host. It has changed something unless its JSON says otherwise.
/// </summary>
internal sealed record Errand(string Host, string Text, string[] Command)
{
    /// <summary>The command that prints the token for this one's standard input.</summary>
    public Errand? Token { get; init; }

    /// <summary>Its standard input is the cluster's file.</summary>
    public bool ReadsFile { get; init; }

    /// <summary>The host gets the newest packages first.</summary>
    public bool Installs { get; init; }

    /// <summary>What to run in its place in Ansible's check mode.</summary>
    public string[]? Check { get; init; }
}

/// <param name="Steps">They run in this order, until one fails.</param>
/// <param name="Differences">What the steps will leave different from the inventory.</param>
/// <param name="Begins">Whether the steps begin a cluster with an empty database.</param>
internal sealed record Agenda(Errand[] Steps, string[] Differences, bool Begins = false);

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, UseStringEnumConverter = true,
    RespectNullableAnnotations = true, RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(Inventory))]
[JsonSerializable(typeof(Agenda))]
internal sealed partial class InventoryJson : JsonSerializerContext;

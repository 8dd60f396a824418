// The database as a whole, for people: whether it takes writes, and what it would survive now.
// Threading: immutable. Failure: none.
using System.Text.Json.Serialization;

namespace PgRaft.Core.Failover;

/// <summary>The headline. Where several hold, the last one counts.</summary>
public enum DatabaseState
{
    /// <summary>There is no recent word from a leader that has heard the primary.</summary>
    Unknown,

    /// <summary>Writes work, and every server takes part.</summary>
    Healthy,

    /// <summary>Writes work, and something needs attention.</summary>
    Degraded,

    /// <summary>Writes work, and a primary that fails is not replaced.</summary>
    Maintenance,

    /// <summary>There is a primary, and its commits wait.</summary>
    CommitsWait,

    /// <summary>No server may commit.</summary>
    NoPrimary,
}

/// <param name="State">The headline.</param>
/// <param name="Reason">In words.</param>
/// <param name="Survives">Null unless writes work.</param>
public sealed record DatabaseStatus(DatabaseState State, string Reason, Survival? Survives = null)
{
    /// <summary>Null = not known.</summary>
    [JsonIgnore]
    public bool? TakesWrites =>
        State == DatabaseState.Unknown ? null : State <= DatabaseState.Maintenance;

    /// <summary>As views, pages and metrics name a state.</summary>
    public static string NameOf(DatabaseState state) => state switch
    {
        DatabaseState.CommitsWait => "commits wait",
        DatabaseState.NoPrimary => "no primary",
        _ => state.ToString().ToLowerInvariant(),
    };
}

/// <summary>After which further losses the database takes writes again by itself.</summary>
/// <param name="Servers">Any so many at once.</param>
/// <param name="Spared">Node ids of the servers that it survives alone, if not all.</param>
/// <param name="Needed">Those that it does not survive.</param>
/// <param name="SparedZones">The same for whole zones.</param>
/// <param name="NeededZones">See <paramref name="SparedZones"/>.</param>
public sealed record Survival(
    int Servers, int[] Spared, int[] Needed, string[] SparedZones, string[] NeededZones)
{
    /// <summary>As in "any one server, or zone B; not zone A".</summary>
    public override string ToString()
    {
        string? any = Servers switch
        {
            0 => Named("node", Spared),
            1 => "any one server",
            2 => "any two servers",
            _ => $"any {Words.Count(Servers, "server")}",
        };
        string spared = Join(", or ", any, Named("zone", SparedZones));
        string needed = Join(", not ", Named("node", Needed), Named("zone", NeededZones));
        return spared.Length == 0 ? "no loss"
            : needed.Length == 0 ? spared
            : $"{spared}; not {needed}";
    }

    private static string? Named<T>(string noun, T[] all) =>
        all.Length == 0 ? null : $"{noun} {Words.AnyOf(all)}";

    private static string Join(string separator, params string?[] parts) =>
        string.Join(separator, parts.OfType<string>());
}

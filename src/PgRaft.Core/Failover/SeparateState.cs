// The state with which a separate cluster begins from another cluster's backup. The other's records
// and some of its settings name its archive and its hosts. They change before any server sees them,
// because a server applies its cluster's settings at once.
// Threading: pure. Failure: PgraftException if a setting cannot be one of the cluster.
namespace PgRaft.Core.Failover;

/// <summary>Makes the state of a separate cluster.</summary>
public static class SeparateState
{
    /// <summary>Returns the state without its records, and with these settings.</summary>
    public static StateImage Of(StateImage image, IReadOnlyList<SettingChange> changes)
    {
        ArgumentNullException.ThrowIfNull(image);
        var state = image.Applied.Failover ?? throw new PgraftException(
            StatusCode.BadArgument, "the saved cluster manages no database");
        state = state with
        {
            Settings = state.Settings.With(changes),
            Records = state.Records with { All = [] },
        };
        return new(image.Applied with { Failover = state }, image.Requests);
    }
}

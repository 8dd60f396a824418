// The settings of PostgreSQL that all servers are to have, and which of them may be among these.
// Whether a value is valid only a server can say (cluster_settings.c).
// Threading: immutable. Failure: PgraftException that says why a change is refused.
using System.Text;

namespace PgRaft.Core.Failover;

/// <summary>A name in lower case, and a value as postgresql.conf would have it.</summary>
public readonly record struct ClusterSetting(string Name, string Value);

/// <param name="Revision">How often they have changed.</param>
/// <param name="All">By name.</param>
public sealed record ClusterSettings(long Revision, IReadOnlyList<ClusterSetting> All)
{
    /// <summary>Names and values together. Each change of the primary writes them again.</summary>
    public const int MostBytes = 16 * 1024;

    /// <summary>Of one name.</summary>
    public const int MostNameBytes = 127;

    /// <summary>Before the first change.</summary>
    public static readonly ClusterSettings None = new(0, []);

    // A standby's must be no lower than the primary's.
    private static readonly string[] Limits =
    [
        "max_connections", "max_worker_processes", "max_wal_senders", "max_prepared_transactions",
        "max_locks_per_transaction",
    ];

    private static readonly string[] OfPgraft =
    [
        "election_timeout", "heartbeat_interval", "request_timeout", "snapshot_interval",
        "max_log_entries", "batch_size", "max_batch_delay", "compaction_threshold",
        "max_value_size", "metrics_enabled", "metrics_port", "metrics_address",
        "role_change_command", "clone_command", "read_consistency",
    ];

    // A star stands for any end.
    private static readonly (string Names, string Reason)[] Refused =
    [
        (
            "data_directory config_file hba_file ident_file external_pid_file port "
                + "listen_addresses unix_socket_* log_directory ssl* recovery_target* "
                + "recovery_min_apply_delay promote_trigger_file pgraft*",
            "It belongs to one server, or names its files."),
        (
            "primary_* synchronous_standby_names hot_standby restart_after_crash wal_log_hints "
                + "wal_retrieve_retry_interval wal_keep_size include*",
            "pgraft sets it, or needs it as it is."),
        (
            "session_preload_libraries local_preload_libraries dynamic_library_path "
                + "pre_auth_delay post_auth_delay recovery_end_command log_file_mode",
            "A mistake in it would stop all servers, or refuse all logins."),
    ];

    /// <summary>Whether a server may write it to its files, whoever has replicated it.</summary>
    public static bool IsAllowed(ClusterSetting setting) =>
        WhyNot(setting.Name, setting.Value) is null;

    /// <summary>Whether a value of shared_preload_libraries loads pgraft.</summary>
    public static bool ListsPgraft(string libraries) => libraries.Split(',').Any(
        library => Path.GetFileNameWithoutExtension(library.Trim(' ', '"')) == "pgraft");

    /// <summary>With another value; null = without the setting. The same object if that is so.
    /// </summary>
    public ClusterSettings With(string name, string? value)
    {
        if (All.FirstOrDefault(s => s.Name == name).Value == value)
        {
            return this;
        }

        if (WhyNot(name, value) is { } reason)
        {
            throw new PgraftException(
                StatusCode.BadArgument,
                $"\"{Words.OneLine(name, MostNameBytes)}\" was not changed for the cluster", reason,
                "See cluster-settings.md.");
        }

        var all = All.Where(s => s.Name != name).Concat(value is null ? [] : [new(name, value)])
            .OrderBy(s => s.Name, StringComparer.Ordinal).ToArray();
        return all.Length <= byte.MaxValue
            && all.Sum(s => s.Name.Length + Encoding.UTF8.GetByteCount(s.Value)) <= MostBytes
            ? new(Revision + 1, all)
            : throw new PgraftException(
                StatusCode.TooLarge, "a cluster has at most 255 settings, of 16 kB together", null,
                "Put long commands into scripts.");
    }

    private static string? WhyNot(string name, string? value) =>
        name is not [>= 'a' and <= 'z' or '_', ..] || name.Length > MostNameBytes
            || !name.All(c => c is >= 'a' and <= 'z' or >= '0' and <= '9' or '_' or '.')
            || name.Count(c => c == '.') > 1
            ? "A name has letters, digits, underscores and at most one dot."
        : value is null
            ? Limits.Contains(name) ? "It must be the same on all servers: give it a value." : null
        : value.Any(char.IsControl) ? "Its value has a line break or another control character."
        : OfPgraft.Any(own => name == $"pgraft.{own}") ? null
        : Refused.FirstOrDefault(r => r.Names.Split(' ').Any(n => Matches(n, name))).Reason
            ?? WhyNotValue(name, value);

    private static bool Matches(string pattern, string name) => pattern is [.. var start, '*']
        ? name.StartsWith(start, StringComparison.Ordinal)
        : name == pattern;

    private static string? WhyNotValue(string name, string value) => name switch
    {
        "shared_preload_libraries" when !ListsPgraft(value) => "The list must have pgraft.",
        "max_wal_senders" or "max_replication_slots"
            when !(int.TryParse(value, out int number) && number >= 10) =>
            "Standbys and their copies need at least 10.",
        "max_worker_processes" when !(int.TryParse(value, out int number) && number >= 4) =>
            "The server and pgraft need at least 4.",
        "log_filename" when value.Trim('.') is "" or { Length: > 100 } || value.Contains('/') =>
            "No server starts without its log file, so it must be the name of a file alone.",
        _ => null,
    };
}

// The one table that says whose a setting is: one host's, or that of all servers. "pgraft join"
// copies by it, and the cluster's settings are refused by it.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>Whose a setting is.</summary>
public enum SettingScope
{
    /// <summary>A new server takes it over, and it can be set for the cluster.</summary>
    Shared,

    /// <summary>A new server takes it over. It cannot be set for the cluster, because pgraft needs
    /// it as it is.</summary>
    Required,

    /// <summary>A new server takes it over. It cannot be set for the cluster, because a trial start
    /// would not show a mistake that stops the server or its logins.</summary>
    Risky,

    /// <summary>Each host has its own, unless it is set for the cluster.</summary>
    HostByDefault,

    /// <summary>It says where or what one server is, or names its files.</summary>
    Host,

    /// <summary>pgraft writes it for the server's role.</summary>
    Role,
}

/// <summary>Gives each setting its <see cref="SettingScope"/>.</summary>
public static class SettingScopes
{
    // The first row that fits counts. A star at the end of a name matches any text.
    private static readonly (SettingScope Scope, string[] Names)[] Table =
    [
        (SettingScope.Shared,
        [
            "pgraft.election_timeout", "pgraft.heartbeat_interval", "pgraft.request_timeout",
            "pgraft.snapshot_interval", "pgraft.max_log_entries", "pgraft.batch_size",
            "pgraft.max_batch_delay", "pgraft.compaction_threshold", "pgraft.max_value_size",
            "pgraft.metrics_enabled", "pgraft.metrics_port", "pgraft.role_change_command",
            "pgraft.clone_command", "pgraft.read_consistency", "pgraft.archive_overflow",
            "pgraft.warm_rate",
        ]),
        (SettingScope.Required,
        [
            "hot_standby", "restart_after_crash", "wal_log_hints", "wal_retrieve_retry_interval",
            "include*",
        ]),
        (SettingScope.Risky,
        [
            "session_preload_libraries", "local_preload_libraries", "dynamic_library_path",
            "pre_auth_delay", "post_auth_delay", "recovery_end_command", "log_file_mode",
            "ssl_min_protocol_version", "ssl_max_protocol_version", "ssl_ciphers",
            "ssl_tls13_ciphers", "ssl_prefer_server_ciphers", "ssl_ecdh_curve", "ssl_groups",
        ]),
        (SettingScope.HostByDefault,
            ["cluster_name", "stats_temp_directory", "pgraft.metrics_address"]),
        (SettingScope.Role, ["primary_*", "synchronous_standby_names"]),
        (SettingScope.Host,
        [
            "data_directory", "config_file", "hba_file", "ident_file", "external_pid_file", "port",
            "listen_addresses", "unix_socket_*", "log_directory", "ssl*", "recovery_target*",
            "recovery_min_apply_delay", "promote_trigger_file", "hosts_file", "pgraft*",
        ]),
    ];

    /// <summary>The scope of a name in lower case.</summary>
    public static SettingScope Of(string name) =>
        Table.FirstOrDefault(row => row.Names.Any(pattern => Matches(pattern, name))).Scope;

    /// <summary>Whether a new server must not copy the setting from a member.</summary>
    public static bool IsOfOneHost(string name) =>
        Of(name) is SettingScope.HostByDefault or SettingScope.Host or SettingScope.Role;

    /// <summary>Whether pgraft has derived this value from another setting (kept_wal.c).</summary>
    public static bool IsDerived(string name, string value) =>
        name == "wal_keep_size" && value is ['+', ..];

    private static bool Matches(string pattern, string name) => pattern is [.. var start, '*']
        ? name.StartsWith(start, StringComparison.Ordinal)
        : name == pattern;
}

// Which values of settings a report has. Any text may hold a secret, as commands and connection
// strings often do, so a text is shown only if its setting is listed here.
// Threading: pure. Failure: a line that is no setting is named by its number.
using System.Text.RegularExpressions;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal static partial class ReportedSettings
{
    private static readonly string[] Harmless =
    [
        "archive_library", "archive_mode", "cluster_name", "config_file", "data_directory",
        "hba_file", "ident_file", "include", "include_dir", "include_if_exists", "lc_messages",
        "listen_addresses", "log_destination", "log_directory", "log_timezone", "primary_slot_name",
        "recovery_target_timeline", "server_encoding", "shared_preload_libraries",
        "synchronous_commit", "synchronous_standby_names", "unix_socket_directories", "wal_level",
        "pgraft.address", "pgraft.archive_overflow", "pgraft.cluster_id", "pgraft.data_dir",
        "pgraft.initial_cluster", "pgraft.listen_address", "pgraft.metrics_address",
        "pgraft.read_consistency", "pgraft.replica_of", "pgraft.replication_address",
        "pgraft.role", "pgraft.shared_settings", "pgraft.zone", "log_statement", "pool_mode",
    ];

    public static string ValueOf(string name, string value, bool isText) =>
        !isText || value == "" || Harmless.Contains(name) ? value : Redaction.Mark;

    /// <summary>Returns the settings of a configuration file, without its comments.</summary>
    public static IEnumerable<string> LinesOf(string text) =>
        text.Split('\n').SelectMany((line, index) => Shown(line).Select(s => $"{index + 1}: {s}"));

    private static IEnumerable<string> Shown(string line)
    {
        try
        {
            return ConfigText.Parse(line, "")
                .Select(s => $"{s.Key} = {ValueOf(s.Key, s.Value, MayBeText(s.Key, s.Value))}");
        }
        catch (CommandException)
        {
            return [Redaction.Mark];
        }
    }

    // A file does not tell types, and a number in an application's own setting may be a PIN.
    private static bool MayBeText(string name, string value) =>
        name.Split('.') is not ([_] or ["pgraft", _]) || !NumberOrSwitch().IsMatch(value);

    [GeneratedRegex("^(on|off|true|false|[-+]?[0-9.]{1,10} ?([kMGT]?B|[mu]?s|min|h|d)?)$")]
    private static partial Regex NumberOrSwitch();
}

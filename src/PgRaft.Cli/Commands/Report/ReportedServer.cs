// What a report asks each server in SQL. Every server gives its own view, because their differences
// often are the fault. No query reads a user's table, a statement or the key–value store.
// Threading: one thread for each server. Failure: each query fails alone.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Commands;

internal static class ReportedServer
{
    private static readonly (string Name, string Query)[] OfPostgres =
    [
        ("server", """
            SELECT version(), now(), pg_postmaster_start_time(), pg_conf_load_time(),
                pg_is_in_recovery(), pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(),
                (SELECT json_object_agg(extname, extversion) FROM pg_extension) AS extensions
            """),
        ("pg_stat_replication", """
            SELECT application_name, client_addr, state, sync_state, sent_lsn, flush_lsn, replay_lsn
            FROM pg_stat_replication
            """),
        ("pg_stat_wal_receiver", """
            SELECT status, sender_host, flushed_lsn, received_tli, last_msg_receipt_time
            FROM pg_stat_wal_receiver
            """),
        ("pg_replication_slots", """
            SELECT slot_name, slot_type, active, restart_lsn, confirmed_flush_lsn, wal_status
            FROM pg_replication_slots
            """),
        ("pg_stat_archiver", "TABLE pg_stat_archiver"),
    ];

    // A member answers these without a leader.
    private static readonly string[] OwnViews =
    [
        "health", "endpoint_health", "history", "log_stats", "database", "cluster", "failover",
        "failover_history",
    ];

    public static void AddTo(ReportParts parts, string folder, Session session, bool hasLog)
    {
        session.Execute("SET pgraft.request_timeout = 3000");
        if (!hasLog && session.IsTrue("current_setting('log_destination') !~* 'stderr|csv|json'"))
        {
            parts.Miss(
                $"{folder}log.txt, newer lines",
                $"the server logs to no file; {ReportedHost.NameTheLog}");
        }

        parts.TryFile($"{folder}settings.txt", () => SettingsOf(session));
        foreach (var (name, query) in
            OfPostgres.Concat(OwnViews.Select(view => ($"pgraft.{view}", $"TABLE pgraft.{view}"))))
        {
            parts.TryFile($"{folder}{name}.json", () => session.Rows(query));
        }
    }

    // A value need not be valid in the database's encoding, so its other bytes come escaped. What
    // describes only this session or its transaction is left out.
    private static string SettingsOf(Session session) => TextTable.Of(
        session.Rows("""
            SELECT name, unit, vartype, source, pending_restart,
                encode(decode(replace(setting, '\', '\\'), 'escape'), 'escape') AS value
            FROM pg_settings
            WHERE source NOT IN ('client', 'session')
                AND name !~ '^transaction_(deferrable|isolation|read_only)$'
                AND (source <> 'default' OR pending_restart OR name LIKE 'pgraft.%')
            """),
        ("NAME", s => s["name"]), ("SOURCE", s => s["source"]),
        ("RESTART", s => (bool)s["pending_restart"]! ? "pending" : ""), ("UNIT", s => s["unit"]),
        ("VALUE", ValueOf));

    private static string ValueOf(JsonNode setting) => ReportedSettings.ValueOf(
        $"{setting["name"]}", $"{setting["value"]}", (string?)setting["vartype"] == "string");
}

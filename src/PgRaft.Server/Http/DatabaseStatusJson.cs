// The part "database" of /status.json, which exists only where replication is managed. What is not
// known is null.
// Threading: any number at once. Failure: none.
using System.Globalization;
using System.Text.Json;

using PgRaft.Core.Failover;
using PgRaft.Server.Database;

using static PgRaft.Server.Http.StatusJson;

namespace PgRaft.Server.Http;

internal static class DatabaseStatusJson
{
    public static void Write(Utf8JsonWriter json, DatabaseView? database)
    {
        if (database is null)
        {
            return;
        }

        var (state, status) = (database.State, database.Status);
        json.WriteStartObject("database");
        json.WriteNumber("epoch", state.Epoch);
        json.WriteBoolean("is_primary", database.IsPrimary);
        WriteMembers(json, database);
        json.WriteString("state", DatabaseStatus.NameOf(status.State));
        WriteAnswer(json, "takes_writes", status.TakesWrites);
        json.WriteString("reason", status.Reason);
        json.WriteString("reason_code", status.Code);
        WriteSurvival(json, status.Survives);
        json.WriteString("mode", NodePicture.Lower(state.Mode));
        json.WriteNumber("standbys", state.NeededStandbys);
        json.WriteNumber("standbys_in_force", state.Quorums[^1].Needed);
        json.WriteNumber("failover_after_ms", state.FailoverAfterMs);
        json.WriteString(
            "maintenance_until", database.IsPaused ? TimeOf(state.PausedUntilMs) : null);
        WriteHistory(json, state.AllEvents);
        json.WriteEndObject();
    }

    /// <summary>A Unix time in milliseconds, as ISO 8601 has it.</summary>
    public static string TimeOf(long unixMs) => DateTimeOffset
        .FromUnixTimeMilliseconds(Math.Min(unixMs, FailoverState.PausedIndefinitely))
        .ToString("yyyy-MM-dd'T'HH:mm:ss.fffzzz", CultureInfo.InvariantCulture);

    private static void WriteMembers(Utf8JsonWriter json, DatabaseView database)
    {
        json.WriteStartArray("members");
        foreach (var row in database.Members)
        {
            json.WriteStartObject();
            json.WriteNumber("node_id", row.NodeId);
            json.WriteString("role", row.Role);
            WriteNumber(json, "timeline", row.Timeline);
            WriteNumber(json, "lag_bytes", row.LagBytes);
            WriteNumber(json, "lag_seconds", row.LagSeconds);
            json.WriteString("sync", row.Sync);
            json.WriteString("address", row.Address);
            json.WriteString("note", row.Note);
            json.WriteString("note_code", row.NoteCode);
            json.WriteString("zone", database.State.ZoneOf(row.NodeId) ?? row.Zone);
            json.WriteEndObject();
        }

        json.WriteEndArray();
    }

    private static void WriteSurvival(Utf8JsonWriter json, Survival? survives)
    {
        if (survives is null)
        {
            json.WriteNull("survives");
            return;
        }

        json.WriteStartObject("survives");
        json.WriteString("text", survives.ToString());
        json.WriteNumber("servers", survives.Servers);
        json.WriteStartObject("zones");
        foreach (string zone in survives.SparedZones.Concat(survives.NeededZones))
        {
            json.WriteBoolean(zone, survives.SparedZones.Contains(zone));
        }

        json.WriteEndObject();
        json.WriteEndObject();
    }

    private static void WriteHistory(Utf8JsonWriter json, IReadOnlyList<FailoverEvent> events)
    {
        json.WriteStartArray("history");
        foreach (var change in events)
        {
            json.WriteStartObject();
            json.WriteString("at", TimeOf(change.AtMs));
            json.WriteString("kind", change.KindName);
            json.WriteNumber("epoch", change.Epoch);
            WriteNumber(json, "from_node", change.From == 0 ? null : change.From);
            WriteNumber(json, "to_node", change.To == 0 ? null : change.To);
            json.WriteString("cause", change.Cause);
            json.WriteString("ordered_by", change.OrderedBy.Length == 0 ? null : change.OrderedBy);
            json.WriteString("from_lsn", FailoverEvent.LsnText(change.FromLsn));
            json.WriteString("to_lsn", FailoverEvent.LsnText(change.ToLsn));
            WriteNumber(json, "pause_ms", change.PauseMs);
            json.WriteEndObject();
        }

        json.WriteEndArray();
    }
}

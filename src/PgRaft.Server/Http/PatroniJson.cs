// /patroni, /cluster and /history, with the fields of Patroni's that tools read. A member's name is
// its node id. What is not known is absent, or "unknown" where Patroni says so.
// Threading: any number at once. Failure: none.
using System.Buffers;
using System.Globalization;
using System.Text.Json;

using PgRaft.Consensus;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;

namespace PgRaft.Server.Http;

internal static class PatroniJson
{
    /// <summary>Null for another path.</summary>
    public static ReadOnlyMemory<byte>? Of(string path, DatabaseView database, NodeOptions options)
    {
        Action<Utf8JsonWriter>? write = path switch
        {
            "/patroni" => json => WriteServer(json, database, options),
            "/cluster" => json => WriteCluster(json, database, options),
            "/history" => json => WriteHistory(json, database.State),
            _ => null,
        };
        if (write is null)
        {
            return null;
        }

        var buffer = new ArrayBufferWriter<byte>();
        using (var json = new Utf8JsonWriter(buffer))
        {
            write(json);
        }

        return buffer.WrittenMemory;
    }

    private static string NameOf(int nodeId) => nodeId.ToString(CultureInfo.InvariantCulture);

    private static void WriteServer(Utf8JsonWriter json, DatabaseView database, NodeOptions options)
    {
        var server = database.Server;
        json.WriteStartObject();
        json.WriteString("state", server.Role == ServerRole.Starting ? "starting" : "running");
        json.WriteString("postmaster_start_time", DatabaseStatusJson.TimeOf(server.StartedUnixMs));
        json.WriteString(
            "role", database.IsPrimary ? "primary" : database.IsStandby ? "replica" : "unknown");
        json.WriteNumber("server_version", server.Version);
        if (server.Role != ServerRole.Starting)
        {
            WriteWal(json, server);
        }

        WriteReplication(json, database);
        WriteIfTrue(
            json, "pending_restart",
            server.HasPendingRestart || server.Settings.Pending is not null);
        WriteIfTrue(json, "sync_standby", database.IsSynchronous == true);
        WriteIfTrue(json, "pause", database.IsPaused);
        WriteIfTrue(json, "cluster_unlocked", database.Status.State == DatabaseState.NoPrimary);
        json.WriteString(
            "database_system_identifier", server.SystemId.ToString(CultureInfo.InvariantCulture));
        json.WriteStartObject("patroni");
        json.WriteString("version", $"pgraft {options.Version}");
        json.WriteString("scope", options.ClusterId);
        json.WriteString("name", NameOf(database.SelfId));
        json.WriteEndObject();
        json.WriteEndObject();
    }

    private static void WriteWal(Utf8JsonWriter json, ServerState server)
    {
        json.WriteNumber("timeline", server.Timeline);
        json.WriteStartObject("xlog");
        if (server.Role == ServerRole.Primary)
        {
            json.WriteNumber("location", server.EndLsn);
        }
        else
        {
            json.WriteNumber("received_location", Math.Max(server.EndLsn, server.ReplayedLsn));
            json.WriteNumber("replayed_location", server.ReplayedLsn);
            json.WriteBoolean("paused", server.IsDelayed);
        }

        json.WriteEndObject();
    }

    private static void WriteReplication(Utf8JsonWriter json, DatabaseView database)
    {
        var (server, quorum) = (database.Server, database.State.Quorums[^1]);
        if (database.IsStandby && database.Members.Any(
            row => row.NodeId == database.SelfId && row.LagSeconds is not null))
        {
            json.WriteString("replication_state", "streaming");
        }

        if (server.Standbys.Count == 0)
        {
            return;
        }

        json.WriteStartArray("replication");
        foreach (var standby in server.Standbys)
        {
            bool counts = quorum.Counts(standby.NodeId);
            json.WriteStartObject();
            json.WriteString("application_name", NameOf(standby.NodeId));
            json.WriteString("state", standby.IsCaughtUp ? "streaming" : "catchup");
            json.WriteString("sync_state", counts ? "quorum" : "async");
            json.WriteEndObject();
        }

        json.WriteEndArray();
    }

    private static void WriteCluster(
        Utf8JsonWriter json, DatabaseView database, NodeOptions options)
    {
        json.WriteStartObject();
        json.WriteStartArray("members");
        foreach (var row in database.Members.Where(m => m.Role != "witness"))
        {
            WriteMember(json, row);
        }

        json.WriteEndArray();
        json.WriteString("scope", options.ClusterId);
        WriteIfTrue(json, "pause", database.IsPaused);
        json.WriteEndObject();
    }

    private static void WriteMember(Utf8JsonWriter json, DatabaseRow row)
    {
        json.WriteStartObject();
        json.WriteString("name", NameOf(row.NodeId));
        json.WriteString(
            "role",
            row.Role == "primary" ? "leader" : row.Sync == "sync" ? "sync_standby" : "replica");
        json.WriteString("state", row.Role switch
        {
            "standby" or "replica" when row.LagSeconds is not null => "streaming",
            "replica" => row.Address is null ? "unknown" : "running",
            "primary" or "standby" => "running",
            _ => row.Role,
        });
        if (row.ApiUrl is not null)
        {
            json.WriteString("api_url", row.ApiUrl);
        }

        if (row.Address?.LastIndexOf(':') is > 0 and int colon
            && int.TryParse(row.Address.AsSpan(colon + 1), out int port))
        {
            json.WriteString("host", row.Address.AsSpan(0, colon));
            json.WriteNumber("port", port);
        }

        StatusJson.WriteNumber(json, "timeline", row.Timeline);
        if (row.LagBytes is { } lag)
        {
            json.WriteNumber("lag", lag);
        }
        else if (row.Role != "primary")
        {
            json.WriteString("lag", "unknown");
        }

        json.WriteEndObject();
    }

    // A row for each timeline that has ended: its number, its end, why, when, and who took over.
    private static void WriteHistory(Utf8JsonWriter json, FailoverState state)
    {
        var timelines = state.History.Timelines;
        json.WriteStartArray();
        for (int i = 1; i < timelines.Count; i++)
        {
            long epoch = timelines[i].Origin;
            var change = state.Events.FirstOrDefault(e => e.To != 0 && e.Epoch == epoch);
            json.WriteStartArray();
            json.WriteNumberValue(timelines[i - 1].Number);
            json.WriteNumberValue(timelines[i].StartLsn);
            json.WriteStringValue(change?.Cause ?? "not recorded");
            if (change is not null)
            {
                json.WriteStringValue(DatabaseStatusJson.TimeOf(change.AtMs));
                json.WriteStringValue(NameOf(change.To));
            }

            json.WriteEndArray();
        }

        json.WriteEndArray();
    }

    private static void WriteIfTrue(Utf8JsonWriter json, string name, bool holds)
    {
        if (holds)
        {
            json.WriteBoolean(name, true);
        }
    }
}

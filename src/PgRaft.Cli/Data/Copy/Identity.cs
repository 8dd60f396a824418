// Whether data is the cluster's, by its system identifier and timeline.
//
// pg_basebackup copies whatever answers at an address. So the source is compared with what the
// member has written down before it asked for the rewind or copy, and the result with the source,
// before any of the old data is given up.
// Threading: immutable. Failure: an identity that cannot be read is unknown, and matches nothing.
using System.Text.Json;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

/// <summary>Identifies a database, and the branch of its history.</summary>
/// <param name="SystemId">PostgreSQL's system identifier.</param>
/// <param name="Timeline">It is 0 if the timeline is not known.</param>
/// <param name="ForkLsn">Where that timeline begins; 0 for the first one.</param>
internal sealed record Identity(ulong SystemId, uint Timeline, ulong ForkLsn)
{
    public static readonly Identity Unknown = new(0, 0, 0);

    /// <summary>The epoch in which the server is the primary, or 0 if there is none.</summary>
    public ulong Epoch { get; init; }

    /// <summary>Reads the identity from the text of a member's record.</summary>
    public static Identity OfRecord(string? text)
    {
        static ulong Number(JsonElement parent, string name) =>
            parent.TryGetProperty(name, out var field)
                ? field.TryGetUInt64(out ulong number) ? number : (ulong)field.GetInt64()
                : 0;

        try
        {
            using var document = JsonDocument.Parse(text ?? "{}");
            var record = document.RootElement;
            var identity =
                new Identity(Number(record, "system_id"), 0, 0) { Epoch = Number(record, "epoch") };
            return record.TryGetProperty("line", out var line)
                && line.EnumerateArray().ToArray() is [.., var newest]
                ? identity with
                {
                    Timeline = (uint)Number(newest, "number"),
                    ForkLsn = Number(newest, "start_lsn"),
                }
                : identity;
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException
            or FormatException or ArgumentException)
        {
            return Unknown;
        }
    }

    public static Identity OfData(ControlFile? control, string directory) =>
        control is null ? Unknown : Of(
            control.SystemId, control.Timeline, Wal.ReadHistory(directory, control.Timeline));

    public static Identity Of(ulong systemId, uint timeline, Fork[] history) =>
        new(systemId, timeline, history is [.., var last] ? last.Lsn : 0);

    /// <summary>Returns the difference as a clause, or null if there is none. Servers that were
    /// promoted independently may use the same timeline number, but hardly the same
    /// position.</summary>
    public string? DifferenceFrom(Identity expected) =>
        SystemId != expected.SystemId
            ? $"its system identifier is {SystemId}, not {expected.SystemId}"
        : (Timeline, ForkLsn) != (expected.Timeline, expected.ForkLsn)
            ? $"it is on timeline {Timeline} from {Wal.Format(ForkLsn)}, "
                + $"not on timeline {expected.Timeline} from {Wal.Format(expected.ForkLsn)}"
        : null;
}

/// <param name="directory">The directory that has the data.</param>
/// <param name="difference">How the data differs, as a clause.</param>
internal sealed class OtherDataException(string directory, string difference)
    : IOException($"the new data in \"{directory}\" is not the primary's: {difference}")
{
    public string Cause => $"the new data is not the primary's: {difference}";
}

// A member's record in data_dir, as JSON, so that a person can read it: the file "database". While
// it is there the server needs permits to commit (gate.c). The file "timelines" beside it has the
// newest timelines that the member knows, in a form that a shell reads (archived_wal.c).
// Threading: one writer. Failure: PgraftException; a file that cannot be read is never taken for
// none.
using System.Text.Json;

using PgRaft.Consensus.Storage;
using PgRaft.Core;
using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

internal static class MemberRecordFile
{
    public const string FileName = "database";

    private const string TimelinesName = "timelines";

    public static MemberRecord? Read(string directory)
    {
        string path = Path.Combine(directory, FileName);
        try
        {
            return DurableFile.Read(path) is { } bytes
                ? JsonSerializer.Deserialize(bytes, DatabaseJson.Default.MemberRecord)
                : null;
        }
        catch (JsonException e)
        {
            throw new PgraftException(
                StatusCode.IoError, $"the file {path} is damaged", e.Message,
                "Remove it while PostgreSQL is stopped; the member becomes a standby again.", e);
        }
    }

    public static void Write(this MemberRecord record, string directory)
    {
        record.WriteTimelines(directory);
        WriteJson(record, Path.Combine(directory, FileName));
    }

    /// <summary>Prepares what it will be once the server has the primary's data
    /// (rejoin.c).</summary>
    public static void WriteNext(this MemberRecord record, string directory)
    {
        WriteTimelines(record.History, directory, areRegistered: true);
        WriteJson(record, Path.Combine(directory, FileName + ".next"));
    }

    public static void Delete(string directory)
    {
        DurableFile.Delete(Path.Combine(directory, TimelinesName));
        DurableFile.Delete(Path.Combine(directory, FileName));
    }

    public static void WriteTimelines(this MemberRecord record, string directory) => WriteTimelines(
        record.Following.Count > 0 ? record.Following : record.History, directory,
        areRegistered: record.Following.Count > 0);

    // A record forgets the timelines that its server has not reached, but their forks stay. Only
    // the registered history shows that a later timeline was abandoned.
    private static void WriteTimelines(
        IReadOnlyList<Timeline> timelines, string directory, bool areRegistered) =>
        PositionsFile.Write(
            Path.Combine(directory, TimelinesName),
            timelines.Select(t => ((long)t.Number, t.StartLsn)), mayHaveMore: !areRegistered);

    private static void WriteJson(MemberRecord record, string path) => DurableFile.Write(
        path, JsonSerializer.SerializeToUtf8Bytes(record, DatabaseJson.Default.MemberRecord));
}

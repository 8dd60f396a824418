// A member's record in data_dir, as JSON, so that a person can read it: the file "database". While
// it is there the server needs permits to commit (gate.c).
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

    public static void Write(this MemberRecord record, string directory) => DurableFile.Write(
        Path.Combine(directory, FileName),
        JsonSerializer.SerializeToUtf8Bytes(record, DatabaseJson.Default.MemberRecord));

    /// <summary>Prepares what it will be once the server has the primary's data
    /// (rejoin.c).</summary>
    public static void WriteNext(this MemberRecord record, string directory) => DurableFile.Write(
        Path.Combine(directory, FileName + ".next"),
        JsonSerializer.SerializeToUtf8Bytes(record, DatabaseJson.Default.MemberRecord));

    public static void Delete(string directory) => File.Delete(Path.Combine(directory, FileName));
}

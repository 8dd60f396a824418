// An insert that was acknowledged to a client of InsertLoad. Threading: immutable. Failure: none.
using System.Diagnostics;
using System.Globalization;

namespace PgRaft.Harness;

/// <param name="Client">Who sent it.</param>
/// <param name="Number">Counts that client's attempts.</param>
/// <param name="Server">Node id of the server that acknowledged it.</param>
/// <param name="Epoch">That server's epoch.</param>
/// <param name="Lsn">The end of its WAL just before the commit.</param>
/// <param name="SentAt">A timestamp of Stopwatch.</param>
/// <param name="At">That of the acknowledgement.</param>
internal sealed record Insert(
    int Client, int Number, int Server, int Epoch, long Lsn, long SentAt, long At)
{
    /// <summary>Equal for all inserts between two changes of the primary.</summary>
    public (int Epoch, int Server) Turn => (Epoch, Server);

    public override string ToString() => string.Create(
        CultureInfo.InvariantCulture,
        $"row {Number} of client {Client}, by node {Server} in epoch {Epoch}, "
            + $"{TimeOf(SentAt)} to {TimeOf(At)}");

    private static string TimeOf(long moment) =>
        (DateTime.UtcNow - Stopwatch.GetElapsedTime(moment)).ToString(
            "HH:mm:ss.fff", CultureInfo.InvariantCulture);
}

// How far readers have seen the writers, and which of these reads were stale.
//
// Threading: any task adds; one judges. Failure: none.
using System.Collections.Concurrent;
using System.Diagnostics;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

/// <param name="promise">Why the server had to show everything.</param>
internal sealed class SeenNumbers(string promise)
{
    private readonly ConcurrentQueue<Read> _reads = new();

    public int Judged { get; private set; }

    /// <summary>The stale ones among the reads since the last call.</summary>
    /// <param name="inserts">All that were acknowledged, those of each client in order.</param>
    /// <param name="mayLose">A later epoch may lack what an earlier one has acknowledged.</param>
    public IReadOnlyList<string> Judge(IEnumerable<Insert> inserts, bool mayLose)
    {
        var reads = new List<Read>();
        while (_reads.TryDequeue(out var read))
        {
            reads.Add(read);
        }

        Judged += reads.Count;
        Insert[][] clients = [.. inserts.GroupBy(i => i.Client).Select(g => g.ToArray())];
        return
        [
            .. from read in reads
               let missed = clients.Select(own => LastBefore(own, read.SentAt)).FirstOrDefault(
                   i => i is not null && i.Number > read.Seen[i.Client]
                       && (!mayLose || i.Epoch >= read.Seen[0]))
               where missed is not null
               select FormattableString.Invariant(
                   $"a stale read: node {read.Server} in epoch {read.Seen[0]} ")
                   + FormattableString.Invariant(
                       $"{promise} and, {Stopwatch.GetElapsedTime(missed.At, read.SentAt)} ")
                   + $"later, lacked {missed}",
        ];
    }

    public void Add(int server, long sentAt, long[] seen) =>
        _reads.Enqueue(new Read(server, sentAt, seen));

    private static Insert? LastBefore(Insert[] inserts, long moment)
    {
        var (low, high) = (0, inserts.Length);
        while (low < high)
        {
            int middle = (low + high) / 2;
            (low, high) = inserts[middle].At < moment ? (middle + 1, high) : (low, middle);
        }

        return low == 0 ? null : inserts[low - 1];
    }

    // Seen is the epoch, and then the last number of each client.
    private sealed record Read(int Server, long SentAt, long[] Seen);
}

// A server's WAL. Beside timelines and positions, which is all that PostgreSQL and pgraft see, it
// knows which start of which server wrote each part: the truth that the invariants go by.
// Threading: immutable. Failure: none.
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover.Simulation;

/// <param name="Timelines">As in history files, without origins.</param>
/// <param name="Writers">Who wrote from where on, in order.</param>
/// <param name="EndLsn">Each position is one commit.</param>
internal readonly record struct FakeWal(
    Timeline[] Timelines, (int Writer, ulong StartLsn)[] Writers, ulong EndLsn)
{
    public static FakeWal First => new([new Timeline(1, 0, 0)], [(0, 0)], 100);

    public int Timeline => Timelines[^1].Number;

    public FakeWal ContinuedBy(int writer) =>
        this with { Writers = [.. Writers, (writer, EndLsn)] };

    public FakeWal On(int timeline) =>
        this with { Timelines = [.. Timelines, new Timeline(timeline, 0, EndLsn)] };

    public FakeWal UpTo(ulong lsn) => lsn >= EndLsn ? this : new(
        Timelines[^1].StartLsn <= lsn ? Timelines : [.. Timelines.Where(t => t.StartLsn <= lsn)],
        Writers, lsn);

    /// <summary>Whether it has all of another, record for record.</summary>
    public bool Contains(in FakeWal other) =>
        EndLsn >= other.EndLsn && WriterOf(other.EndLsn) == other.WriterOf(other.EndLsn);

    /// <summary>Where the two part, as far as history files tell.</summary>
    public ulong ForkWith(in FakeWal other)
    {
        int shared = Timelines.AsSpan().CommonPrefixLength(other.Timelines);
        return Math.Min(
            shared < Timelines.Length ? Timelines[shared].StartLsn : EndLsn,
            shared < other.Timelines.Length ? other.Timelines[shared].StartLsn : other.EndLsn);
    }

    public override string ToString() =>
        $"{EndLsn} on {string.Join('>', Timelines.Select(t => $"{t.Number}@{t.StartLsn}"))}";

    private int WriterOf(ulong lsn)
    {
        int i = Writers.Length - 1;
        while (Writers[i].StartLsn >= lsn)
        {
            i--;
        }

        return Writers[i].Writer;
    }
}

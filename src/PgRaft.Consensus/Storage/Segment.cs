// A segment file that is part of the log, and where in it each live entry stands. The file is open
// only while the segment is the one written to: a log may have more segments than a process may
// have files open. A reader opens the file itself (SegmentOpening).
// Threading: the log's lock, but for Path, which may be read at any time, and File and Seal, which
// are the writer's. Failure: File of a sealed segment is a defect.
namespace PgRaft.Consensus.Storage;

/// <remarks><i>Invariant</i>: live entries are First..First+Count-1, their offsets rise.</remarks>
internal sealed class Segment(string path, SegmentHeader header, IStorageFile? file = null)
    : IDisposable
{
    private readonly List<uint> _offsets = [];
    private IStorageFile? _file = file;

    internal string Path { get; } = path;

    internal IStorageFile File => _file
        ?? throw new InvalidOperationException($"Segment \"{Path}\" is sealed.");

    internal SegmentHeader Header { get; } = header;

    // Where the next record goes.
    internal uint End { get; set; } = SegmentHeader.Bytes;

    internal long First { get; private set; }

    internal int Count => _offsets.Count;

    internal long Last => First + _offsets.Count - 1;

    internal bool Fits(long bytes) => End + bytes <= Header.FileBytes;

    internal bool Holds(long index) => Count > 0 && index >= First && index <= Last;

    internal uint OffsetOf(long index) => _offsets[(int)(index - First)];

    internal void Add(long index, uint offset)
    {
        if (_offsets.Count == 0)
        {
            First = index;
        }

        _offsets.Add(offset);
    }

    internal void TruncateFrom(long index)
    {
        int keep = (int)Math.Clamp(index - First, 0, _offsets.Count);
        _offsets.RemoveRange(keep, _offsets.Count - keep);
    }

    // Nothing will be written to it any more.
    internal void Seal()
    {
        _file?.Dispose();
        _file = null;
    }

    public void Dispose() => Seal();
}

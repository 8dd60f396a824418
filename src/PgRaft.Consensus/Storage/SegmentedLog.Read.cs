// Reading entries back: from memory while they are recent, else from their segment, which each call
// opens for itself.
// Threading: the place of an entry is looked up under _gate, the disk is opened and read outside
// it. A segment that is deleted meanwhile reads as compacted, or is read if it is open already.
// Failure: a record that fails its checksum is damage. A file that cannot be opened fails the call;
// a caller that cannot go on without the entry ends the node. A lack of descriptors or memory is no
// damage (StorageErrors.IsShortage): one that can wait tries again.
using PgRaft.Core;

namespace PgRaft.Consensus.Storage;

public sealed partial class SegmentedLog
{
    /// <summary>Reads one entry, durable or not.</summary>
    /// <exception cref="PgraftException"><see cref="StatusCode.NotFound"/>: compacted or beyond the
    /// end. <see cref="StatusCode.IoError"/>: it cannot be read, or is damaged.</exception>
    public LogRecord Read(long index)
    {
        using var opening = new SegmentOpening(_options.Io);
        if (TryRead(index, opening, out LogRecord record))
        {
            return record;
        }

        throw new PgraftException(
            StatusCode.NotFound,
            $"log index {index} is not in the log",
            $"The log holds indexes {FirstIndex} to {LastIndex}.");
    }

    /// <summary>Reads consecutive entries, durable or not, until a limit or the end.</summary>
    /// <param name="fromIndex">First index wanted.</param>
    /// <param name="maxEntries">At most so many; at least 1.</param>
    /// <param name="maxBytes">At most so many bytes of payload, but always one entry.</param>
    /// <param name="into">Receives them; it is not cleared.</param>
    /// <returns>How many; 0 when <paramref name="fromIndex"/> is compacted or beyond the end.
    /// </returns>
    /// <exception cref="PgraftException"><see cref="StatusCode.IoError"/>: an entry cannot be read,
    /// or is damaged.</exception>
    public int Read(long fromIndex, int maxEntries, int maxBytes, List<LogRecord> into)
    {
        using var opening = new SegmentOpening(_options.Io);
        int count = 0;
        long bytes = 0;
        long previousTerm = 0;
        while (count < maxEntries && TryRead(fromIndex + count, opening, out LogRecord record))
        {
            bytes += record.Payload.Length;

            // A term that goes back means the log was cut between two reads.
            if ((count > 0 && bytes > maxBytes) || record.Term < previousTerm)
            {
                break;
            }

            previousTerm = record.Term;
            into.Add(record);
            count++;
        }

        return count;
    }

    /// <summary>Whether reading an entry waits for the disk.</summary>
    internal bool IsOnlyOnDisk(long index)
    {
        lock (_gate)
        {
            return index >= _firstIndex && index <= _lastIndex && !_recent.Holds(index);
        }
    }

    private bool TryRead(long index, SegmentOpening opening, out LogRecord record)
    {
        record = default;
        Segment? segment;
        uint offset;
        lock (_gate)
        {
            ThrowIfUnusable();
            if (index < _firstIndex)
            {
                // Compacted, though it may be in memory still.
                return false;
            }

            if (_recent.Holds(index))
            {
                record = _recent[index];
                return true;
            }

            segment = index <= _lastIndex ? _chain.Find(index) : null;
            if (segment is null)
            {
                return false;
            }

            offset = segment.OffsetOf(index);
        }

        IStorageFile file;
        try
        {
            file = opening.FileOf(segment);
        }
        catch (PgraftException) when (HasLetGo(segment, index))
        {
            return TryRead(index, opening, out record);
        }

        record = ReadFromDisk(file, segment.Header, offset, index);
        return true;
    }

    // Whether the entry has left the segment since it was looked up: its file may be deleted, and
    // only another look says what became of the entry.
    private bool HasLetGo(Segment segment, long index)
    {
        lock (_gate)
        {
            return _closing || _failure is not null || _chain.Find(index) != segment;
        }
    }

    private static LogRecord ReadFromDisk(
        IStorageFile file, SegmentHeader segment, long offset, long index)
    {
        Span<byte> bytes = stackalloc byte[RecordHeader.Bytes];
        RequireRead(file, offset, bytes);
        RecordHeader header = RecordHeader.Decode(bytes);
        if (header.Index != index || !header.IsPlausible(offset, segment.FileBytes))
        {
            throw StorageErrors.Damaged(
                file.Path, offset, $"the record of index {index} is missing");
        }

        byte[] payload = new byte[header.Length];
        RequireRead(file, offset + RecordHeader.Bytes, payload);
        uint crc = RecordHeader.Begin(bytes, segment.Salt, offset);
        if (Crc32C.Finish(Crc32C.Append(crc, payload)) != header.Checksum)
        {
            throw StorageErrors.Damaged(
                file.Path, offset, $"the record of index {index} has a wrong checksum");
        }

        return new LogRecord(index, header.Term, header.Kind, payload);
    }

    private static void RequireRead(IStorageFile file, long offset, Span<byte> into)
    {
        if (file.Read(offset, into) < into.Length)
        {
            throw StorageErrors.Damaged(file.Path, offset, "the file ends there");
        }
    }
}

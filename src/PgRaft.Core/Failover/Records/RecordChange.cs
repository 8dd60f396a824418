// A compare-and-set of one of the cluster's records, as the log has it.
//
//   text name | i64 expected_revision (-1 = any), at_ms | text event, ordered_by
//   | (u8 1 | u16 bytes | UTF-8 value), which a deletion leaves out
//
// Threading: immutable. Failure: bytes that are no change are not decoded.
namespace PgRaft.Core.Failover;

/// <param name="Name">The record's name.</param>
/// <param name="Expected">The revision that it must have; 0 = it must not exist; null = any.
/// </param>
/// <param name="Value">Its new value; null deletes it.</param>
/// <param name="AtMs">The leader's Unix time.</param>
/// <param name="Event">A sentence for the history; empty = none.</param>
/// <param name="OrderedBy">As <see cref="FailoverEvent.OrderedBy"/>.</param>
public sealed record RecordChange(
    string Name, long? Expected, string? Value, long AtMs = 0, string Event = "",
    string OrderedBy = "")
{
    private const byte HasValue = 1;

    internal static RecordChange? Decode(ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        var change = new RecordChange(
            Name: reader.Text(ClusterRecords.MostNameBytes),
            Expected: reader.Int64(-1) is >= 0 and var expected ? expected : null,
            AtMs: Math.Min(reader.Int64(0), FailoverState.PausedIndefinitely),
            Event: reader.Text(FailoverEvent.MostTextBytes),
            OrderedBy: reader.Text(FailoverEvent.MostTextBytes),
            Value: reader.Skips(HasValue) ? reader.LongText() : null);
        return reader.IsWhole ? change : null;
    }

    internal byte[] Encode()
    {
        var bytes = new ByteWriter();
        bytes.Text(Name);
        bytes.Int64(Expected ?? -1);
        bytes.Int64(AtMs);
        bytes.Text(Words.OneLine(Event, FailoverEvent.MostTextBytes));
        bytes.Text(Words.OneLine(OrderedBy, FailoverEvent.MostTextBytes));
        if (Value is not null)
        {
            bytes.Byte(HasValue);
            bytes.LongText(Value);
        }

        return bytes.ToArray();
    }

    /// <summary>The state after the change at a log index; null if the record is not as expected.
    /// </summary>
    internal FailoverState? ApplyTo(FailoverState state, long index)
    {
        var (_, all, events) = state.Records;
        if (Expected is { } expected && expected != (state.Records.Find(Name)?.Revision ?? 0))
        {
            return null;
        }

        if (Event.Length > 0)
        {
            events = [.. events.TakeLast(FailoverState.MostEvents - 1), new FailoverEvent
            {
                Number = state.LastEventNumber + 1,
                AtMs = AtMs,
                Kind = EventKind.Operation,
                Epoch = state.Epoch,
                Cause = Event,
                OrderedBy = OrderedBy,
            }];
        }

        var next = all.Where(r => r.Name != Name)
            .Concat(Value is null ? [] : [new ClusterRecord(Name, Value, index, AtMs)]);
        return state with
        {
            Records = new(index, [.. next.OrderBy(r => r.Name, StringComparer.Ordinal)], events),
        };
    }
}

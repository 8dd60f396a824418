// The bytes that follow a failover state since data version 4.
//
//   u8 1 | u8 count | (i64 epoch | u64 lsn)…                               resumptions
//   u8 2 | u8 flags: 1 automatic standbys, 2 failover_after is chosen      rules
//   u8 3 | u8 count | (u16 node_id | text zone)…                           zones
//   u8 4 | i64 open_event | u8 count | event…                              history
//   u8 5 | u8 count | u16 node_id…                                         witnesses
//   6 and 7: SettingsSections
//   u8 8 | u8 count | u16 node_id…                                         read replicas
//   u8 9 | i64 revision | 2 × (u16 bytes | UTF-8)                          login rules, since 5
//   u8 10 | i64 revision | u16 count | record… | u8 count | event…         records, since 6
//   u8 11 | i32 number                                                     read and ignored
//   u8 12 | u8 marks of each event of section 4                            marks, since 6
//   record text name | u16 bytes | UTF-8 value | i64 revision | i64 changed_ms
//   event  i64 number | i64 at_ms | u8 kind | i64 epoch | u16 from | u16 to | u64 from_lsn
//          | u64 to_lsn | i64 pause_ms (-1 = not known) | text cause | text ordered_by
//   text   u8 bytes | UTF-8
//
// They come in this order. An empty one is left out, so a state without any has the same bytes and
// the same hash in every version.
// Threading: pure. Failure: as FailoverStateFormat.
namespace PgRaft.Core.Failover;

internal static class FailoverSections
{
    private const byte Resumptions = 1;
    private const byte Rules = 2;
    private const byte Zones = 3;
    private const byte Events = 4;
    private const byte Witnesses = 5;
    private const byte Replicas = 8;
    private const byte Logins = 9;
    private const byte Records = 10;
    private const byte Abandoned = 11;
    private const byte Marks = 12;
    private const byte AutomaticStandbys = 1;
    private const byte ChosenFailoverAfter = 2;

    public delegate T ItemReader<T>(ref ByteReader reader);

    public static void Write(ByteWriter bytes, FailoverState state, int version)
    {
        if (state.Resumptions.Count > 0)
        {
            bytes.Byte(Resumptions);
            WriteAll(bytes, state.Resumptions, Write);
        }

        if (state.AreStandbysAutomatic || state.IsFailoverAfterChosen)
        {
            bytes.Byte(Rules);
            bytes.Byte((state.AreStandbysAutomatic ? AutomaticStandbys : 0)
                | (state.IsFailoverAfterChosen ? ChosenFailoverAfter : 0));
        }

        if (state.Zones.Count > 0)
        {
            bytes.Byte(Zones);
            WriteAll(bytes, state.Zones, Write);
        }

        if (state.Events.Count > 0)
        {
            bytes.Byte(Events);
            bytes.Int64(state.OpenEvent);
            WriteAll(bytes, state.Events, Write);
        }

        if (state.Witnesses.Count > 0)
        {
            bytes.Byte(Witnesses);
            WriteAll(bytes, state.Witnesses, (b, id) => b.UInt16(id));
        }

        SettingsSections.Write(bytes, state.Settings);
        SettingsSections.Write(bytes, state.Restart);
        if (state.Replicas.Count > 0)
        {
            bytes.Byte(Replicas);
            WriteAll(bytes, state.Replicas, (b, id) => b.UInt16(id));
        }

        if (state.Logins.Revision > 0)
        {
            bytes.Byte(Logins);
            bytes.Int64(state.Logins.Revision);
            bytes.LongText(state.Logins.Hba);
            bytes.LongText(state.Logins.Ident);
        }

        if (state.Records.Revision > 0)
        {
            bytes.Byte(Records);
            Write(bytes, state.Records);
        }

        WriteMarks(bytes, version >= DataVersions.WithRecords ? state.Events : []);
    }

    public static FailoverState Read(ref ByteReader reader, FailoverState state)
    {
        var resumptions = reader.Skips(Resumptions)
            ? ReadAll(ref reader, FailoverState.MostResumptions, ReadResumption)
            : [];
        int flags = reader.Skips(Rules) ? reader.Byte(AutomaticStandbys | ChosenFailoverAfter) : 0;
        var zones = reader.Skips(Zones) ? ReadAll(ref reader, byte.MaxValue, ReadZone) : [];
        bool hasEvents = reader.Skips(Events);
        state = state with
        {
            Resumptions = resumptions,
            AreStandbysAutomatic = (flags & AutomaticStandbys) != 0,
            IsFailoverAfterChosen = (flags & ChosenFailoverAfter) != 0,
            Zones = zones,
            OpenEvent = hasEvents ? reader.Int64(0) : 0,
            Events = hasEvents ? ReadAll(ref reader, FailoverState.MostEvents, ReadEvent) : [],
            Witnesses = reader.Skips(Witnesses) ? ReadAll(ref reader, byte.MaxValue, ReadId) : [],
            Settings = SettingsSections.ReadSettings(ref reader),
            Restart = SettingsSections.ReadRestart(ref reader),
            Replicas = reader.Skips(Replicas)
                ? ReadAll(ref reader, FailoverState.MostReplicas, ReadId)
                : [],
            Logins = reader.Skips(Logins)
                ? new(reader.Int64(1), reader.LongText(), reader.LongText())
                : LoginRules.None,
            Records = reader.Skips(Records) ? ReadRecords(ref reader) : ClusterRecords.None,
        };
        _ = reader.Skips(Abandoned) ? reader.Int32(1) : 0;
        return hasEvents ? state with { Events = ReadMarks(ref reader, [.. state.Events]) } : state;
    }

    public static void WriteAll<T>(
        ByteWriter bytes, IReadOnlyList<T> all, Action<ByteWriter, T> write)
    {
        bytes.Byte(all.Count);
        foreach (var item in all)
        {
            write(bytes, item);
        }
    }

    public static T[] ReadAll<T>(
        ref ByteReader reader, byte most, ItemReader<T> read, int least = 1)
    {
        var all = new T[reader.Byte(most)];
        reader.Require(all.Length >= least);
        for (int i = 0; i < all.Length; i++)
        {
            all[i] = read(ref reader);
        }

        return all;
    }

    public static int ReadId(ref ByteReader reader) => reader.UInt16(Limits.MinNodeId);

    // A history that release 1.3 has written must keep its bytes, so marks that follow from the
    // causes are left out.
    private static void WriteMarks(ByteWriter bytes, IReadOnlyList<FailoverEvent> events)
    {
        if (events.Any(e => e.Marks != OldSentences.MarksOf(e)))
        {
            bytes.Byte(Marks);
            foreach (var change in events)
            {
                bytes.Byte((byte)change.Marks);
            }
        }
    }

    private static FailoverEvent[] ReadMarks(ref ByteReader reader, FailoverEvent[] events)
    {
        bool areStored = reader.Skips(Marks);
        foreach (ref var change in events.AsSpan())
        {
            var marks = areStored
                ? (EventMarks)reader.Byte((byte)EventMarks.All)
                : OldSentences.MarksOf(change);
            change = marks == EventMarks.None ? change : change with { Marks = marks };
        }

        return events;
    }

    private static void Write(ByteWriter bytes, ClusterRecords records)
    {
        bytes.Int64(records.Revision);
        bytes.UInt16(records.All.Count);
        foreach (var record in records.All)
        {
            bytes.Text(record.Name);
            bytes.LongText(record.Value);
            bytes.Int64(record.Revision);
            bytes.Int64(record.ChangedMs);
        }

        WriteAll(bytes, records.Events, Write);
    }

    private static ClusterRecords ReadRecords(ref ByteReader reader)
    {
        var (revision, count) = (reader.Int64(1), reader.UInt16(0));
        reader.Require(count <= ClusterRecords.MostRecords);
        var all = new ClusterRecord[reader.HasFailed ? 0 : count];
        for (int i = 0; i < all.Length; i++)
        {
            all[i] = new(
                reader.Text(ClusterRecords.MostNameBytes), reader.LongText(), reader.Int64(1),
                Math.Min(reader.Int64(0), FailoverState.PausedIndefinitely));
        }

        return new(revision, all, ReadAll(ref reader, FailoverState.MostEvents, ReadEvent, 0));
    }

    private static void Write(ByteWriter bytes, Resumption resumption)
    {
        bytes.Int64(resumption.Epoch);
        bytes.Int64((long)resumption.Lsn);
    }

    private static Resumption ReadResumption(ref ByteReader reader) =>
        new(reader.Int64(1), (ulong)reader.Int64(long.MinValue));

    private static void Write(ByteWriter bytes, MemberZone member)
    {
        bytes.UInt16(member.NodeId);
        bytes.Text(member.Zone);
    }

    private static MemberZone ReadZone(ref ByteReader reader) =>
        new(reader.UInt16(Limits.MinNodeId), reader.Text(FailoverState.MostZoneBytes));

    private static void Write(ByteWriter bytes, FailoverEvent change)
    {
        bytes.Int64(change.Number);
        bytes.Int64(change.AtMs);
        bytes.Byte((byte)change.Kind);
        bytes.Int64(change.Epoch);
        bytes.UInt16(change.From);
        bytes.UInt16(change.To);
        bytes.Int64((long)change.FromLsn);
        bytes.Int64((long)change.ToLsn);
        bytes.Int64(change.PauseMs ?? -1);
        bytes.Text(change.Cause);
        bytes.Text(change.OrderedBy);
    }

    private static FailoverEvent ReadEvent(ref ByteReader reader) => new()
    {
        Number = reader.Int64(1),
        AtMs = Math.Min(reader.Int64(0), FailoverState.PausedIndefinitely),
        Kind = (EventKind)reader.Byte((byte)EventKind.Operation),
        Epoch = reader.Int64(1),
        From = reader.UInt16(0),
        To = reader.UInt16(0),
        FromLsn = (ulong)reader.Int64(long.MinValue),
        ToLsn = (ulong)reader.Int64(long.MinValue),
        PauseMs = reader.Int64(-1) is >= 0 and var ms ? ms : null,
        Cause = reader.Text(FailoverEvent.MostTextBytes),
        OrderedBy = reader.Text(FailoverEvent.MostTextBytes),
    };
}

// The bytes of the failover state, in the log and in snapshots.
//
//   state     i64 revision | i64 epoch | u8 phase | u16 primary | u16 successor | u64 system_id
//             | u8 mode | u8 needed_standbys | i32 failover_after_ms | i64 max_lag_bytes
//             | i64 paused_until_ms | u16 timeline_count | timeline… | u8 quorum_count
//             | quorum… | u8 next_count | quorum… | section…
//   timeline  i32 number | i64 origin | u64 start_lsn
//   quorum    u16 primary | u8 needed | u8 standby_count | u16 standby…
//
// Sections exist since data version 4 (FailoverSections).
// All integers little-endian. Another field needs a new data version (DataVersions).
// Threading: pure. Failure: what is no state is not decoded; it may come from a peer or a disk.
using System.Diagnostics.CodeAnalysis;

namespace PgRaft.Core.Failover;

/// <summary>Encodes and decodes <see cref="FailoverState"/>.</summary>
public static class FailoverStateFormat
{
    /// <summary>No encoded state is longer without its records.</summary>
    public const int MaxBytes = 256 * 1024;

    /// <summary>The same with its records, as a snapshot has it.</summary>
    public const int MaxBytesWithRecords = 2 * MaxBytes;

    /// <summary>Timelines that a history can have: a failover every day for ten years.</summary>
    public const int MostTimelines = 4000;

    /// <summary>The most standbys that one quorum can have.</summary>
    public const int MostStandbys = 64;

    /// <summary>Encodes a state, without what a data version cannot hold.</summary>
    /// <exception cref="ArgumentOutOfRangeException">It has more timelines, quorums or standbys
    /// than any can have.</exception>
    public static byte[] Encode(FailoverState state, int version = DataVersions.Newest)
    {
        ArgumentNullException.ThrowIfNull(state);
        var bytes = new ByteWriter();
        bytes.Int64(state.Revision);
        bytes.Int64(state.Epoch);
        bytes.Byte((byte)state.Phase);
        bytes.UInt16(state.Primary);
        bytes.UInt16(state.Successor);
        bytes.Int64((long)state.SystemId);
        bytes.Byte((byte)state.Mode);
        bytes.Byte(state.NeededStandbys);
        bytes.Int32(state.FailoverAfterMs);
        bytes.Int64(state.MaxLagBytes);
        bytes.Int64(state.PausedUntilMs);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(
            state.History.Timelines.Count, MostTimelines);
        bytes.UInt16(state.History.Timelines.Count);
        foreach (var timeline in state.History.Timelines)
        {
            bytes.Int32(timeline.Number);
            bytes.Int64(timeline.Origin);
            bytes.Int64((long)timeline.StartLsn);
        }

        Write(bytes, state.Quorums);
        Write(bytes, state.Next is { } next ? [next] : []);
        if (version >= DataVersions.WithFailoverSections)
        {
            FailoverSections.Write(bytes, state, version);
        }

        return bytes.ToArray();
    }

    /// <summary>Decodes a state that fills the bytes exactly.</summary>
    public static bool TryDecode(
        ReadOnlySpan<byte> bytes, [NotNullWhen(true)] out FailoverState? state)
    {
        var reader = new ByteReader(bytes);
        state = new FailoverState
        {
            Revision = reader.Int64(1),
            Epoch = reader.Int64(1),
            Phase = (EpochPhase)reader.Byte((byte)EpochPhase.Running),
            Primary = reader.UInt16(Limits.MinNodeId),
            Successor = reader.UInt16(0),
            SystemId = (ulong)reader.Int64(long.MinValue),
            Mode = (SyncMode)reader.Byte((byte)SyncMode.Strict),
            NeededStandbys = reader.Byte(MostStandbys),
            FailoverAfterMs = reader.Int32(1),
            MaxLagBytes = reader.Int64(0),
            PausedUntilMs = reader.Int64(0),
            History = ReadHistory(ref reader),
            Quorums = ReadQuorums(ref reader, 1, FailoverState.MostQuorums + 1),
            Next = ReadQuorums(ref reader, 0, 1).FirstOrDefault(),
        };
        state = FailoverSections.Read(ref reader, state);
        if (!reader.IsWhole)
        {
            state = null;
        }

        return state is not null;
    }

    private static void Write(ByteWriter bytes, IReadOnlyList<SyncQuorum> quorums)
    {
        bytes.Byte(quorums.Count);
        foreach (var quorum in quorums)
        {
            ArgumentOutOfRangeException.ThrowIfGreaterThan(quorum.Standbys.Count, MostStandbys);
            bytes.UInt16(quorum.Primary);
            bytes.Byte(quorum.Needed);
            bytes.Byte(quorum.Standbys.Count);
            foreach (int standby in quorum.Standbys)
            {
                bytes.UInt16(standby);
            }
        }
    }

    private static TimelineHistory ReadHistory(ref ByteReader reader)
    {
        var timelines = new Timeline[Math.Min(reader.UInt16(1), MostTimelines)];
        for (int i = 0; i < timelines.Length && !reader.HasFailed; i++)
        {
            int least = i == 0 ? 1 : timelines[i - 1].Number + 1;
            ulong from = i == 0 ? 0 : timelines[i - 1].StartLsn;
            timelines[i] = new Timeline(
                reader.Int32(least), reader.Int64(long.MinValue),
                (ulong)reader.Int64(long.MinValue));
            reader.Require(timelines[i].StartLsn >= from);
        }

        return new TimelineHistory(timelines);
    }

    private static SyncQuorum[] ReadQuorums(ref ByteReader reader, int least, int most)
    {
        int count = reader.Byte((byte)most);
        reader.Require(count >= least);
        var quorums = new SyncQuorum[reader.HasFailed ? 0 : count];
        for (int i = 0; i < quorums.Length; i++)
        {
            int primary = reader.UInt16(Limits.MinNodeId);
            int needed = reader.Byte(MostStandbys);
            int[] standbys = new int[reader.Byte(MostStandbys)];
            for (int j = 0; j < standbys.Length; j++)
            {
                standbys[j] = reader.UInt16(Limits.MinNodeId);
            }

            quorums[i] = new SyncQuorum(primary, needed, standbys);
        }

        return quorums;
    }
}

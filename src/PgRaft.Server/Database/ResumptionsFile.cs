// The file "resumptions" in data_dir: where restarted primaries have continued their timelines. The
// shim tells by it whether the WAL of a commit token may have been written over (outcome.c).
//
// It is written before the member's record, and a server neither commits nor follows after a
// resumption until that is saved (MemberRecord.IsCompared).
// Threading: one writer, which may wait for the disk. Failure: PgraftException.
using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

internal static class ResumptionsFile
{
    private const string FileName = "resumptions";

    public static void Write(string directory, FailoverState? state, MemberRecord? record)
    {
        // A new worker goes through earlier states first.
        if (state is null or { Phase: EpochPhase.Vacant }
            || state.Epoch < record?.Epoch || state.Epoch < record?.ComparedEpoch)
        {
            return;
        }

        // Those that were forgotten may have been anywhere.
        var known = state.Resumptions.Count < FailoverState.MostResumptions
            ? state.Resumptions
            : [state.Resumptions[0] with { Lsn = 0 }, .. state.Resumptions.Skip(1)];
        PositionsFile.Write(Path.Combine(directory, FileName), known.Select(r => (r.Epoch, r.Lsn)));
    }
}

// A server whose data was replaced by a backup has lost commits that the cluster knows it to have.
// The shim leaves the file "restored" in data_dir at such a start (rejoin.c). The member tells the
// leader so until it has all acknowledged commits again.
// Threading: the member's loop. Failure: a file that outlives its removal only makes it wait again.
using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

internal sealed partial class DatabaseMember
{
    private bool _isRestored;
    private ulong _catchUpLsn;

    private string RestoredPath => Path.Combine(_nodeOptions.DataDirectory, "restored");

    // Its last report may be of the data that it had before.
    private void LearnOfRestore()
    {
        _isRestored = File.Exists(RestoredPath);
        if (_isRestored && _record is not null)
        {
            _record = _record with { ReportedEpoch = 0, ReportedLsn = 0 };
        }
    }

    // The goal stays where it was first: under load a standby never has all at once.
    private void WatchCatchUp(FailoverState state, ServerState seen, TimelineHistory history)
    {
        bool isOnLine = _isRestored && state.Phase == EpochPhase.Running
            && _record!.Epoch == state.Epoch && history.Newest == state.Line.Newest;
        bool follows = isOnLine && seen.IsReceiving && seen.RoleEpoch == state.Epoch
            && seen.RoleUpstream == state.Primary;
        _catchUpLsn = !follows ? 0 : _catchUpLsn == 0 ? _answer.CatchUpLsn : _catchUpLsn;
        if ((_catchUpLsn != 0 && seen.EndLsn >= _catchUpLsn)
            || (isOnLine && seen.Role == ServerRole.Primary && state.Primary == SelfId))
        {
            ForgetRestore();
        }
    }

    private void ForgetRestore()
    {
        File.Delete(RestoredPath);
        _isRestored = false;
    }
}

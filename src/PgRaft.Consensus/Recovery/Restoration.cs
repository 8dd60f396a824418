// Beginning again from a backup, on a node that belongs to no cluster.
//
// Why it is hard: a member that was left behind may come back. The cluster has a new founding, so
// that no member of the old one can vote in it, lead it or join it, over a new connection or an
// open one. And its terms begin far above the old ones, so that a term that was handed out as a
// fencing token meanwhile is an old one.
//
// Threading: any thread; the engine is replaced in turn. Failure: as IRaftNode says. It is one
// durable step, a rename: before it nothing has changed but the term, after it the new cluster
// begins at every start.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Apply;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Requests;
using PgRaft.Consensus.Storage;
using PgRaft.Core;
using PgRaft.Core.Snapshots;

namespace PgRaft.Consensus.Recovery;

/// <summary>Restores backups.</summary>
internal sealed partial class Restoration(
    NodeOptions options, StateMachine stateMachine, EngineLog log, Applier applier,
    SnapshotStore snapshots, MembershipNotices notices, Backups backups, NewCluster cluster,
    EngineRunner engines, RequestTurn turn, NodeLifetime life, ILogger logger)
{
    private const string Hint =
        "A backup is restored on a node with an empty pgraft.data_dir and no "
        + "pgraft.initial_cluster.";

    /// <summary>As <see cref="IRaftNode.RestoreAsync"/>.</summary>
    public async Task<BackupInfo> RestoreAsync(string path, CancellationToken token)
    {
        bool isOnDisk = false;
        cluster.RequireNone(Hint);
        using var file = await cluster.BeforeAnyChangeAsync(
            () => backups.OpenAsync(path, token)).ConfigureAwait(false);
        await cluster.BeforeAnyChangeAsync(() => engines.EnterAsync(token)).ConfigureAwait(false);
        try
        {
            life.RequireNotStopping();
            await engines.WithoutEngineAsync(() => turn.ChangeAsync(
                () => TakeOverAsync(file, () => isOnDisk = true))).ConfigureAwait(false);
        }
        catch (PgraftException e) when (isOnDisk && e.Code != StatusCode.OutcomeUnknown)
        {
            life.Fail(e);
            throw NewCluster.Unfinished(
                $"The backup was restored, but then an error occurred: {e.Message}");
        }
        finally
        {
            engines.Leave();
        }

        await cluster.LeadingAsync(
            () => NewCluster.Unfinished(
                "The backup was restored, but this node does not lead the new cluster yet."),
            token).ConfigureAwait(false);
        LogRestored(
            logger, file.Info.Index, file.Info.NodeId, file.Info.TakenAt, options.Self.NodeId);
        return file.Info;
    }

    // With both turns, and no engine.
    private async Task TakeOverAsync(BackupFile file, Action written)
    {
        // Again: until the engine stopped, another cluster's leader could have added this node.
        cluster.RequireNone(Hint);
        await applier.InstallAsync(
            () => backups.RunAsync(
                stop =>
                {
                    long index = Write(file, stop);
                    written();
                    return index;
                },
                CancellationToken.None),
            log.AdoptCurrentSnapshot).ConfigureAwait(false);
        string hash = StateHash.ComputeHex(stateMachine.Capture(), CancellationToken.None);
        if (hash != file.Info.StateHash)
        {
            var broken = new InvariantViolatedException(
                $"restored a state with hash {hash} from a backup with hash "
                + file.Info.StateHash);
            life.Fail(broken);
            throw broken;
        }
    }

    // The rename in Commit is the one step: the snapshot carries the new configuration, and the log
    // begins after it. Before it only the term was raised.
    private long Write(BackupFile file, CancellationToken token)
    {
        var alone = cluster.Alone();
        var info = file.Info;
        snapshots.RequireRoom(info.TotalBytes + options.LogSegmentBytes);
        using var writer = snapshots.CreateWriter(
            info.Index, info.Term, info.Index, alone.Bytes.Span, file.DataVersion, token);
        file.CopyContent(writer.Content, token);

        // An invitation by the leader of another cluster: this node joins none any more.
        notices.Clear();
        log.ObserveTerm(Math.Max(info.CurrentTerm, log.Term) + NewCluster.SkippedTerms);
        try
        {
            return writer.Commit().Index;
        }
        catch (PgraftException e) when (e.Code != StatusCode.DiskFull)
        {
            // What a restart finds is what counts; no second call may find it beside this one.
            life.Fail(e);
            throw NewCluster.Unfinished(
                $"The restored state may or may not be on disk: {e.Message}");
        }
    }

    [LoggerMessage(152, LogLevel.Warning,
        "restored the backup of log index {Index} that node {Writer} took at {TakenAt}; node "
        + "{NodeId} is the only member of the new cluster")]
    private static partial void LogRestored(
        ILogger logger, long index, int writer, DateTimeOffset takenAt, int nodeId);
}

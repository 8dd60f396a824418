// Backups: writing one, and reading one before anything is made of it.
// Threading: any thread; one file at a time. Failure: PgraftException about the file.
using PgRaft.Consensus.Engine;
using PgRaft.Core;

namespace PgRaft.Consensus.Recovery;

/// <summary>Writes and opens backups.</summary>
internal sealed class Backups(
    NodeOptions options, StateMachine stateMachine, EngineLog log, CancellationToken stopping)
    : IDisposable
{
    private readonly SemaphoreSlim _fileWork = new(1, 1);

    /// <inheritdoc/>
    public void Dispose() => _fileWork.Dispose();

    /// <summary>As <see cref="IRaftNode.BackupAsync"/>.</summary>
    public Task<BackupInfo> WriteAsync(string path, CancellationToken token) => RunAsync(
        stop => BackupWriter.Write(
            options.Io, path, stateMachine.Capture(), AboutThisNode(), stop),
        token);

    /// <summary>As <see cref="IRaftNode.ReadBackupAsync"/>.</summary>
    public Task<BackupInfo> ReadAsync(string path, CancellationToken token) =>
        RunAsync(
            stop =>
            {
                using var file = BackupFile.Open(options.Io, path);
                file.VerifyChecksum(stop);
                return file.Info;
            },
            token);

    /// <summary>Opens a backup of this cluster, and reads all of it: it is whole.</summary>
    public Task<BackupFile> OpenAsync(string path, CancellationToken token) =>
        RunAsync(stop => OpenVerified(path, stop), token);

    private BackupInfo AboutThisNode() => new()
    {
        ClusterId = options.ClusterId,
        NodeId = options.Self.NodeId,
        Version = options.Version,
        CurrentTerm = log.Term,
        TakenAt = DateTimeOffset.FromUnixTimeMilliseconds(
            options.Clock.GetUtcNow().ToUnixTimeMilliseconds()),
        Index = 0,
        Term = 0,
        Revision = 0,
        StateHash = string.Empty,
    };

    private BackupFile OpenVerified(string path, CancellationToken token)
    {
        var file = BackupFile.Open(options.Io, path);
        try
        {
            RequireOwnCluster(file.Info, path);
            file.VerifyChecksum(token);
            file.VerifyState(token);
            return file;
        }
        catch
        {
            file.Dispose();
            throw;
        }
    }

    private void RequireOwnCluster(BackupInfo info, string path)
    {
        if (info.ClusterId != options.ClusterId)
        {
            throw new PgraftException(
                StatusCode.BadArgument,
                $"backup \"{path}\" belongs to cluster \"{info.ClusterId}\"",
                $"This server is configured for cluster \"{options.ClusterId}\".",
                "Choose a backup of this cluster, or correct pgraft.cluster_id.");
        }
    }

    /// <summary>Reads and writes files that may be large and on slow or distant disks: one at a
    /// time, on a thread of its own.</summary>
    public async Task<T> RunAsync<T>(
        Func<CancellationToken, T> work, CancellationToken token)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(token, stopping);
        await _fileWork.WaitAsync(either.Token).ConfigureAwait(false);
        try
        {
            return await DedicatedThread.RunAsync(() => work(either.Token), either.Token)
                .ConfigureAwait(false);
        }
        finally
        {
            _fileWork.Release();
        }
    }
}

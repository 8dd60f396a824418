// A member's own server and files: reads their state, and executes the orders of MemberState.
//
// The shim leaves the file "restored" in data_dir when it starts on data that is older than what
// the server had (rejoin.c). It is removed here once the server has caught up. A server that is
// left alone has no record; the file "fenced" keeps it from committing after a restart (gate.c).
// Threading: the member's loop; Record from any thread. Failure: an order that fails is logged
// once, and its error returned.
using Microsoft.Extensions.Logging;

using PgRaft.Consensus;
using PgRaft.Consensus.Storage;
using PgRaft.Core.Failover;
using PgRaft.Server.Logging;

namespace PgRaft.Server.Database;

/// <param name="database">PostgreSQL.</param>
/// <param name="selfId">Node id.</param>
/// <param name="dataDirectory">pgraft.data_dir.</param>
/// <param name="databaseDirectory">PostgreSQL's data directory.</param>
/// <param name="logger">For what an operator has to know.</param>
internal sealed class LocalServer(
    IDatabase database, int selfId, string dataDirectory, string databaseDirectory, ILogger logger)
{
    private readonly ServerProblems _problems = new(databaseDirectory);
    private volatile MemberRecord? _record;
    private bool _isRestored;
    private bool _aimsAtRemovedTimeline;
    private long _joinedEpoch;
    private int _version;
    private string? _loggedFailure;

    /// <summary>As it is on the disk.</summary>
    public MemberRecord? Record => _record;

    private string RestoredPath => Path.Combine(dataDirectory, "restored");

    private string FencedPath => Path.Combine(dataDirectory, "fenced");

    public void Open()
    {
        _record = MemberRecordFile.Read(dataDirectory);

        // Release 1.1 did not keep the timelines in a file for the shim.
        _record?.WriteTimelines(dataDirectory);
        _isRestored = DurableFile.Exists(RestoredPath);
    }

    public async Task<ServerState> GetStateAsync()
    {
        var permit = database.Permit;
        var server = await database.GetStateAsync().ConfigureAwait(false);
        _version = server.Version;
        int newest = Math.Max(Math.Max(server.Timeline, server.NeededTimeline), 1);
        return _problems.AddTo(server, database.NowMs) with
        {
            Permit = permit,
            Timelines = TimelineFiles.Read(databaseDirectory, newest),
            IsRestored = _isRestored,
            AimsAtRemovedTimeline = _aimsAtRemovedTimeline,
        };
    }

    /// <summary>Returns why it has failed; null = it has not.</summary>
    public async Task<string?> ExecuteAsync(
        MemberOrder order, DatabaseOptions options, FailoverState? state, DatabaseAnswer answer)
    {
        try
        {
            // They wait for the disk.
            if (order is MemberOrder.Save or MemberOrder.Restart or MemberOrder.RemoveAbandoned
                or MemberOrder.Promote or MemberOrder.ForgetRestore)
            {
                await DedicatedThread.SwitchTo();
                ResumptionsFile.Write(dataDirectory, state, _record);
            }

            await (order switch
            {
                MemberOrder.SetRole(var role) => database.SetRoleAsync(
                    role,
                    role.Connection is var (host, port, _)
                        ? options.ConnInfoOf(host, port, selfId, role.Epoch, role.FedFor)
                        : ""),
                MemberOrder.SetTokens(var tokens) => database.SetTokensAsync(tokens),
                MemberOrder.Promote(var timeline) => PromoteAsync(state!.History, timeline),
                MemberOrder.EndSessions => database.EndSessionsAsync(),
                MemberOrder.KeepSessions => database.KeepSessionsAsync(),
                MemberOrder.EndKeptSessions(var most) => database.EndKeptSessionsAsync(most),
                MemberOrder.Drain => database.DrainAsync(),
                MemberOrder.Restart restart => RestartAsync(restart, options, answer),
                _ => Execute(order, state),
            }).ConfigureAwait(false);
            return null;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            string failure = ErrorText.Of(e);
            if (failure != _loggedFailure)
            {
                _loggedFailure = failure;
                logger.DatabaseTurnFailed(failure);
            }

            return failure;
        }
    }

    public async Task DetachAsync()
    {
        MemberRecordFile.Delete(dataDirectory);
        DurableFile.Delete(FencedPath);
        _record = null;
        ForgetRestore();
        if ((await database.SetTokensAsync([]).ConfigureAwait(false)).Role == ServerRole.Primary)
        {
            // Its commits would go on waiting for standbys, and the next start be closed.
            await database.SetRoleAsync(new RoleSettings(0), "").ConfigureAwait(false);
        }

        database.Permit = Permit.NotNeeded;
        logger.DatabaseDetached();
    }

    // Those that need no other thread.
    private Task Execute(MemberOrder order, FailoverState? state)
    {
        switch (order)
        {
            case MemberOrder.Save(var record):
                record.Write(dataDirectory);
                _record = record;
                break;
            case MemberOrder.SetPermit(var permit, var isFencing):
                database.Permit = permit;
                if (permit is { Epoch: 0, IsClosed: true } && _record is null)
                {
                    DurableFile.Write(FencedPath, []);
                }

                if (isFencing)
                {
                    logger.DatabaseFenced(state!.WithoutLeaderMs);
                }

                break;
            case MemberOrder.RemoveAbandoned(var registered, var endLsn):
                _aimsAtRemovedTimeline |=
                    TimelineFiles.RemoveAbandoned(databaseDirectory, registered, endLsn);
                break;
            case MemberOrder.ForgetRestore:
                ForgetRestore();
                break;
            default:
                throw new ArgumentOutOfRangeException(nameof(order));
        }

        return Task.CompletedTask;
    }

    private Task<ServerState> PromoteAsync(TimelineHistory registered, int timeline)
    {
        TimelineFiles.ReserveNumbers(databaseDirectory, registered, timeline, _version);
        return database.PromoteAsync();
    }

    private Task<ServerState> RestartAsync(
        MemberOrder.Restart order, DatabaseOptions options, DatabaseAnswer answer)
    {
        string source = options.SourceOf(
        [
            .. (answer.Members ?? []).Where(m => m.NodeId != selfId && m.Address is not null)
                .OrderByDescending(m => m.NodeId == order.Primary).Select(m => m.Address!),
        ]);
        order.Next?.WriteNext(dataDirectory);
        if (_joinedEpoch != order.Epoch && order.Primary == selfId)
        {
            logger.TimelineIsTaken();
        }
        else if (_joinedEpoch != order.Epoch)
        {
            logger.DatabaseJoins(order.Primary, order.How.ToString().ToLowerInvariant());
        }

        _joinedEpoch = order.Epoch;
        return database.JoinAsync(order.How, order.Epoch, source);
    }

    // The removal is flushed, because a primary begins to commit after it.
    private void ForgetRestore()
    {
        DurableFile.Delete(RestoredPath);
        _isRestored = false;
    }
}

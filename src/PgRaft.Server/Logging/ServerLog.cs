// The server's log messages, with their event ids (2000 to 2099), in one place.
// Threading: any thread. Failure: none.
using Microsoft.Extensions.Logging;

namespace PgRaft.Server.Logging;

internal static partial class ServerLog
{
    [LoggerMessage(2000, LogLevel.Information,
        "node {NodeId} of cluster {ClusterId} is starting, pgraft {Version}")]
    public static partial void Starting(
        this ILogger logger, int nodeId, string clusterId, string version);

    [LoggerMessage(2001, LogLevel.Information, "node {NodeId} is {State}")]
    public static partial void StateChanged(this ILogger logger, int nodeId, string state);

    // For whoever wants the exception: the worker's main thread reports the failure itself, with
    // the text of the published state.
    [LoggerMessage(2002, LogLevel.Debug, "the node has failed")]
    public static partial void NodeFailed(this ILogger logger, Exception exception);

    [LoggerMessage(2003, LogLevel.Warning, "an error occurred while stopping")]
    public static partial void StopFailed(this ILogger logger, Exception exception);

    [LoggerMessage(2004, LogLevel.Information, "node {NodeId} has stopped")]
    public static partial void Stopped(this ILogger logger, int nodeId);

    [LoggerMessage(2010, LogLevel.Debug, "accepting requests at {Path}")]
    public static partial void Listening(this ILogger logger, string path);

    [LoggerMessage(2011, LogLevel.Warning, "accepting a connection failed")]
    public static partial void AcceptFailed(this ILogger logger, Exception exception);

    [LoggerMessage(2012, LogLevel.Warning, "refused {Count} connections: {Limit} are open already")]
    public static partial void ConnectionsRefused(this ILogger logger, long count, int limit);

    [LoggerMessage(2013, LogLevel.Warning,
        "closed {Count} connections to the request socket that sent no valid frame, "
        + "the last because {Reason}")]
    public static partial void MalformedFrames(this ILogger logger, long count, string reason);

    [LoggerMessage(2014, LogLevel.Error, "a connection to the request socket failed")]
    public static partial void ConnectionFailed(this ILogger logger, Exception exception);

    [LoggerMessage(2015, LogLevel.Error, "request {Code} failed unexpectedly")]
    public static partial void RequestFailed(this ILogger logger, Exception exception, int code);

    [LoggerMessage(2020, LogLevel.Debug, "compacting history before revision {Revision}")]
    public static partial void Compacting(this ILogger logger, long revision);

    [LoggerMessage(2021, LogLevel.Debug, "automatic compaction failed")]
    public static partial void CompactionFailed(this ILogger logger, Exception exception);

    [LoggerMessage(2050, LogLevel.Information, "serving HTTP at {Address}:{Port}")]
    public static partial void HttpListening(this ILogger logger, string address, int port);

    [LoggerMessage(2051, LogLevel.Information, "stopped serving HTTP at {Address}:{Port}")]
    public static partial void HttpStopped(this ILogger logger, string address, int port);

    [LoggerMessage(2052, LogLevel.Warning,
        "cannot serve HTTP at {Address}:{Port}: {Reason} (tried again every few seconds; see "
        + "pgraft.metrics_address and pgraft.metrics_port)")]
    public static partial void HttpNotListening(
        this ILogger logger, string address, int port, string reason);

    [LoggerMessage(2053, LogLevel.Warning, "the HTTP request for {Path} failed")]
    public static partial void HttpFailed(this ILogger logger, Exception exception, string path);

    [LoggerMessage(2060, LogLevel.Information,
        "epoch {Epoch} begins without a primary: node {NodeId} is no longer the primary "
        + "({Reason})")]
    public static partial void EpochEnded(
        this ILogger logger, long epoch, int nodeId, string reason);

    [LoggerMessage(2061, LogLevel.Information,
        "node {NodeId} is appointed as the primary of epoch {Epoch}")]
    public static partial void PrimaryAppointed(this ILogger logger, int nodeId, long epoch);

    [LoggerMessage(2062, LogLevel.Information,
        "node {NodeId} is the primary of epoch {Epoch}, on timeline {Timeline}")]
    public static partial void PrimaryRuns(
        this ILogger logger, int nodeId, long epoch, int timeline);

    [LoggerMessage(2068, LogLevel.Information,
        "node {NodeId} hands over to node {Successor}: {Reason}")]
    public static partial void PrimaryHandsOver(
        this ILogger logger, int nodeId, int successor, string reason);

    [LoggerMessage(2065, LogLevel.Information,
        "commits of node {NodeId} need {Needed} of the standbys: {Standbys}")]
    public static partial void QuorumChanged(
        this ILogger logger, int nodeId, int needed, string standbys);

    [LoggerMessage(2069, LogLevel.Information,
        "the standbys that commits of node {NodeId} need have all its earlier commits")]
    public static partial void StandbysHaveEarlierCommits(this ILogger logger, int nodeId);

    [LoggerMessage(2070, LogLevel.Information, "history: {Change}")]
    public static partial void DatabaseChanged(this ILogger logger, object change);

    [LoggerMessage(2072, LogLevel.Warning, "history: {Change}")]
    public static partial void DatabaseChangedByFault(this ILogger logger, object change);

    [LoggerMessage(2073, LogLevel.Warning, "state of the database: {State}: {Reason}")]
    public static partial void DatabaseInTrouble(this ILogger logger, string state, string reason);

    [LoggerMessage(2074, LogLevel.Information, "the database is healthy again")]
    public static partial void DatabaseHealthy(this ILogger logger);

    [LoggerMessage(2075, LogLevel.Warning,
        "the cluster's login rules replace lines of this server's files; copies are in "
        + "\"{Directory}\"")]
    public static partial void LoginFileReplaced(this ILogger logger, string directory);

    [LoggerMessage(2076, LogLevel.Warning,
        "this server restarts to begin a new timeline, because the archive may have another with "
        + "the same or a higher number; make a backup once it is the primary")]
    public static partial void TimelineIsTaken(this ILogger logger);

    [LoggerMessage(2071, LogLevel.Information,
        "this server is the primary, and hands Raft leadership to node {NodeId}")]
    public static partial void LeadsElsewhere(this ILogger logger, int nodeId);

    [LoggerMessage(2063, LogLevel.Information,
        "this server becomes a standby of node {NodeId} ({How})")]
    public static partial void DatabaseJoins(this ILogger logger, int nodeId, string how);

    [LoggerMessage(2067, LogLevel.Warning,
        "this server has had no permit to commit for {Milliseconds} ms, and ends its sessions: "
        + "another server may be the primary")]
    public static partial void DatabaseFenced(this ILogger logger, int milliseconds);

    [LoggerMessage(2066, LogLevel.Warning,
        "this server commits without a permit from now on, as requested")]
    public static partial void DatabaseDetached(this ILogger logger);

    [LoggerMessage(2064, LogLevel.Warning, "replication management cannot continue: {Reason}")]
    public static partial void DatabaseTurnFailed(this ILogger logger, string reason);

    // The failure is part of the text, so that its stack is there without debugging: nobody else
    // reports it.
    [LoggerMessage(2040, LogLevel.Error, "a background task failed: {Failure}")]
    public static partial void TaskFailed(this ILogger logger, object failure);

    [LoggerMessage(2041, LogLevel.Debug, "a background task ended: {Failure}")]
    public static partial void TaskEnded(this ILogger logger, object failure);
}

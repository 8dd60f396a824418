// Everything a node keeps on disk, opened in the order in which one depends on the other.
// Threading: opened and closed by one thread. Failure: whatever cannot be trusted is a
// PgraftException that names the file; what was opened before is closed again.
using PgRaft.Consensus.Apply;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Storage;
using PgRaft.Core;
using PgRaft.Core.Commands;

namespace PgRaft.Consensus.Node;

/// <summary>The opened storage of a node.</summary>
internal sealed class NodeStorage : IDisposable
{
    private NodeStorage(
        DataDirectory directory, TermStore terms, SnapshotStore snapshots,
        SegmentedLog log, ConfigurationHistory configurations, MembershipNotices notices,
        KnownPeers knownPeers, int dataHeld)
    {
        DataDirectory = directory;
        Terms = terms;
        Snapshots = snapshots;
        Log = log;
        Configurations = configurations;
        Notices = notices;
        KnownPeers = knownPeers;
        DataHeld = dataHeld;
    }

    /// <summary>The locked and stamped directory.</summary>
    public DataDirectory DataDirectory { get; }

    /// <summary>Term and vote.</summary>
    public TermStore Terms { get; }

    /// <summary>Snapshots.</summary>
    public SnapshotStore Snapshots { get; }

    /// <summary>The log.</summary>
    public SegmentedLog Log { get; }

    /// <summary>Configurations from the base to the end of the log.</summary>
    public ConfigurationHistory Configurations { get; }

    /// <summary>What the node was told of its own membership.</summary>
    public MembershipNotices Notices { get; }

    /// <summary>The nodes that this one has met.</summary>
    public KnownPeers KnownPeers { get; }

    /// <summary>Newest data version in log and snapshot when they were opened.</summary>
    public int DataHeld { get; }

    /// <summary>Opens everything and restores the state machine from the newest snapshot.</summary>
    public static NodeStorage Open(NodeOptions options, StateMachine stateMachine)
    {
        var directory = DataDirectory.Open(
            options.DataDirectory, options.ClusterId, options.Self.NodeId, options.Io);
        SegmentedLog? log = null;
        try
        {
            if (options.IsReplica && HasLeft(options, directory))
            {
                FormerMember.Erase(directory.Io, directory.Path);
            }

            var terms = TermStore.Open(directory.Path, directory.Io);
            var snapshots = SnapshotStore.Open(directory.Path, directory.Io);
            Applier.Restore(snapshots, stateMachine);
            log = SegmentedLog.Open(
                LogOptionsOf(options, directory), snapshots.Current?.Index ?? 0,
                snapshots.Current?.Term ?? 0);
            RequireTermNotBehindLog(directory.Path, terms, log);
            var notices = MembershipNotices.Open(directory.Io, directory.Path);
            var configurations = ReadConfigurations(
                options, directory, snapshots, log, notices.Current, terms.Term, out int inLog);
            return new NodeStorage(
                directory, terms, snapshots, log, configurations, notices,
                KnownPeers.Open(directory.Io, directory.Path),
                Math.Max(inLog, stateMachine.DataVersion));
        }
        catch
        {
            log?.Dispose();
            directory.Dispose();
            throw;
        }
    }

    /// <summary>As <see cref="IRaftNode.ReadEntryAsync"/>.</summary>
    public async ValueTask<LogEntryView> ReadEntryAsync(long index)
    {
        if (Log.IsOnlyOnDisk(index))
        {
            await DedicatedThread.SwitchTo();
        }

        var found = new List<LogRecord>(1);
        if (index < 1 || Log.Read(index, 1, int.MaxValue, found) == 0)
        {
            throw new PgraftException(
                StatusCode.NotFound, $"log index {index} is not in the log",
                $"The log holds indexes {Log.FirstIndex} to {Log.LastIndex}.");
        }

        var record = found[0];
        return new LogEntryView(
            record.Index, record.Term, record.Kind == EntryKind.Configuration, record.Payload);
    }

    /// <summary>As <see cref="IRaftNode.ProbeStorageAsync"/>.</summary>
    public Task ProbeAsync(CancellationToken token) => DedicatedThread.RunAsync(
        () =>
        {
            DataDirectory.Probe();
            return true;
        },
        token);

    /// <inheritdoc/>
    public void Dispose()
    {
        Log.Dispose();
        DataDirectory.Dispose();
    }

    private static LogOptions LogOptionsOf(NodeOptions options, DataDirectory directory) => new()
    {
        Directory = Path.Combine(directory.Path, "log"),
        SegmentBytes = options.LogSegmentBytes,
        Io = directory.Io,
    };

    // An addition that was given up is noted as a removal, because only that notice can be read
    // without the log.
    private static bool HasLeft(NodeOptions options, DataDirectory directory)
    {
        var notices = MembershipNotices.Open(directory.Io, directory.Path);
        if (notices.Current is { Kind: NoticeKind.Joining } notice)
        {
            var snapshots = SnapshotStore.Open(directory.Path, directory.Io);
            using var log = SegmentedLog.Open(
                LogOptionsOf(options, directory), snapshots.Current?.Index ?? 0,
                snapshots.Current?.Term ?? 0);
            var (index, members) =
                ReadConfigurations(options, directory, snapshots, log, notice, 0, out _).Latest;
            if (!notice.LetsCount(index) || !members.Contains(options.Self.NodeId))
            {
                notices.Remove(Math.Max(index, notice.Index) + 1);
            }
        }

        return notices.Current.Kind == NoticeKind.Removed;
    }

    // A node whose term went back could vote twice in one term. Neither file shows by itself that
    // the other was lost.
    private static void RequireTermNotBehindLog(string directory, TermStore terms, SegmentedLog log)
    {
        long lastTerm = log.TermAt(log.LastIndex);
        if (terms.Term < lastTerm)
        {
            throw new PgraftException(
                StatusCode.IoError,
                $"the stored term in \"{directory}\" is {terms.Term}, "
                + $"but its log has entries of term {lastTerm}",
                "The term file was lost or replaced by an older one.",
                "Remove this node from the cluster, empty its pgraft.data_dir, and add it again.");
        }
    }

    private static ConfigurationHistory ReadConfigurations(
        NodeOptions options, DataDirectory directory, SnapshotStore snapshots, SegmentedLog log,
        MembershipNotice notice, long term, out int dataVersion)
    {
        var history = snapshots.Current is { } snapshot
            ? new ConfigurationHistory(
                snapshot.Index, Configuration.Decode(snapshot.Configuration.Span))
            : new ConfigurationHistory(0, ReadFounding(options, directory, log, notice));
        dataVersion = ScanLog(log, history);
        var present = history.Latest.Configuration;
        bool blank = log.LastIndex == 0
            && (present.IsEmpty || SettingsFounding.IsOutdated(options, present, term));
        if (blank && notice.Kind == NoticeKind.None && options.InitialCluster.Count > 0)
        {
            var founding = SettingsFounding.Of(options);
            FoundingFile.Write(directory.Io, directory.Path, founding);
            history.Rebase(0, founding);
        }

        return history;
    }

    // A node that was told of an earlier life has taken its founding back, and so has one that was
    // asked to join another one.
    private static Configuration ReadFounding(
        NodeOptions options, DataDirectory directory, SegmentedLog log, MembershipNotice notice)
    {
        bool isForgotten = notice.Kind == NoticeKind.Forgotten && log.LastIndex == 0;
        var founding = isForgotten ? null : FoundingFile.Read(directory.Io, directory.Path);
        return founding is null || notice.IsToJoinAnother(founding)
            ? Configuration.Empty
            : founding;
    }

    // Takes the configurations out of the log, and returns the newest data version in it. One that
    // this build does not read is refused here: entries that are not committed yet would be applied
    // much later.
    private static int ScanLog(SegmentedLog log, ConfigurationHistory history)
    {
        int newest = 0;
        var batch = new List<LogRecord>();
        long next = Math.Max(log.FirstIndex, history.Latest.Index + 1);
        while (log.Read(next, 1024, 1024 * 1024, batch) > 0)
        {
            foreach (var record in batch)
            {
                if (record.Kind == EntryKind.Configuration)
                {
                    history.Append(record.Index, record.Term, ConfigurationOf(record));
                }

                newest = Math.Max(newest, DataVersionOf(record));
            }

            next = batch[^1].Index + 1;
            batch.Clear();
        }

        return newest;
    }

    /// <summary>The data version of an entry; 0 = it has none.</summary>
    /// <exception cref="PgraftException">This build does not read it.</exception>
    public static int DataVersionOf(LogRecord record)
    {
        int version = record.Kind == EntryKind.Command
            ? Command.VersionOf(record.Payload.Span)
            : 0;
        return version <= DataVersions.Newest
            ? version
            : throw DataVersions.TooNew($"log entry {record.Index}", version);
    }

    private static Configuration ConfigurationOf(LogRecord record)
    {
        try
        {
            return Configuration.Decode(record.Payload.Span);
        }
        catch (InvalidDataException e)
        {
            throw new PgraftException(
                StatusCode.IoError, $"log entry {record.Index} cannot be read", e.Message,
                "It is a configuration that this version of pgraft does not know. Start the "
                + "version that wrote it, or replace this member.",
                e);
        }
    }
}

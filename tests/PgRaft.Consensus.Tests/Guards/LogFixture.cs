// An EngineLog over real files, with a gate in front of every sync.
// Threading: one test. Failure: errors reach the test.
using System.Collections.Concurrent;
using DotNext.Net.Cluster.Consensus.Raft;
using Microsoft.Extensions.Logging.Abstractions;
using PgRaft.Consensus.Apply;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Metrics;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Core;
using PgRaft.Core.Commands;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

internal sealed class LogFixture : IAsyncDisposable, IElectionHost
{
    /// <summary>This node; the others are 2 and on.</summary>
    public const int SelfId = 1;

    private readonly string _directory = Directory.CreateTempSubdirectory("pgraft-log-").FullName;
    private readonly SegmentedLog _records;
    private readonly SnapshotStore _snapshots;
    private readonly Applier _applier;
    private readonly Lazy<ConsensusLoop> _loop;

    public LogFixture(
        int segmentBytes = LogOptions.DefaultSegmentBytes, GatedIo? gate = null,
        bool startsApplier = true)
    {
        Gate = gate ?? new GatedIo();
        var terms = TermStore.Open(_directory, TermGate);
        _snapshots = SnapshotStore.Open(_directory, SnapshotGate);
        var options = new LogOptions
        {
            Directory = Path.Combine(_directory, "log"),
            SegmentBytes = segmentBytes,
            Io = Gate,
        };
        _records = SegmentedLog.Open(options, 0, 0);
        _applier = new Applier(
            Machine, _records, _snapshots, Configurations, () => Runtime, NullLogger.Instance,
            e => Failure = e);
        Log = new EngineLog(
            Path.Combine(_directory, "engine"), _records, terms, _snapshots, Configurations,
            _applier);
        _loop = new Lazy<ConsensusLoop>(NewLoop);
        if (startsApplier)
        {
            _applier.Start();
        }
    }

    /// <summary>In front of the log's syncs, or of what a given one holds.</summary>
    public GatedIo Gate { get; }

    /// <summary>In front of the snapshots' syncs.</summary>
    public GatedIo SnapshotGate { get; } = new();

    /// <summary>In front of the syncs of term and vote.</summary>
    public GatedIo TermGate { get; } = new();

    /// <summary>Leads once it is told to, with the times that the test has set.</summary>
    public ConsensusLoop Loop => _loop.Value;

    /// <summary>The later terms for which it gave up, or 0 for want of a majority.</summary>
    public ConcurrentQueue<long> Endings { get; } = [];

    public string Location => _directory;

    public StateMachine Machine { get; } = new();

    public SnapshotStore Snapshots => _snapshots;

    public Applier Applier => _applier;

    public ConfigurationHistory Configurations { get; } = new(0, VotersOf(SelfId));

    public EngineLog Log { get; }

    public Exception? Failure { get; private set; }

    public IPersistentState Engine => Log;

    public ConcurrentQueue<long> Acknowledged { get; } = [];

    public ConcurrentQueue<(long Index, int Teller)> Removals { get; } = [];

    /// <summary>Whose entries could not be read for now.</summary>
    public ConcurrentQueue<int> Unread { get; } = [];

    public int ElectionTimeoutMs { get; init; } = 400;

    public int HeartbeatMs { get; init; } = 40;

    public int BatchDelayMs { get; init; }

    public TimeProvider Clock { get; } = TimeProvider.System;

    public RuntimeOptions Runtime { get; set; } = new()
    {
        SnapshotIntervalEntries = 1000,
        MaxLogEntries = 1000,
        BatchSizeEntries = 100,
        MaxBatchDelayMs = 10,
        CompactionThresholdRevisions = 0,
    };

    public static LogRecord Record(long index, long term, byte content = 0) =>
        new(index, term, EntryKind.Command, new byte[] { content });

    /// <summary>Those of term 1 from one index to another.</summary>
    public static LogRecord[] Records(int first, int last) =>
        [.. Enumerable.Range(first, last - first + 1).Select(i => Record(i, 1))];

    /// <summary>The file of a snapshot that covers so many entries of term 1.</summary>
    public async Task<byte[]> SnapshotFileAsync(int entries)
    {
        for (int i = 1; i <= entries; i++)
        {
            Machine.Skip(i, 1);
        }

        _applier.WriteSnapshot(Machine.Capture());
        using var file = new MemoryStream();
        await using (var raw = _snapshots.OpenRaw(out _))
        {
            await raw.CopyToAsync(file, TestContext.Current.CancellationToken);
        }

        return file.ToArray();
    }

    /// <summary>Begins to write a term, which lasts until <see cref="TermGate"/> opens.</summary>
    /// <returns>Once it is under way: its end.</returns>
    public async Task<Task> WriteTermAsync(long term)
    {
        TermGate.Close();
        var writing = Task.Run(() => Log.ObserveTerm(term), TestCluster.Limit);
        await TermGate.SyncWaits.WaitAsync(TestCluster.Limit);
        return writing;
    }

    /// <summary>Appends a command as the leader of a term does; null when it is over or closed.
    /// </summary>
    public ValueTask<PendingProposal?> ProposeAsync(long term, ReadOnlySpan<byte> command) =>
        Log.ProposeWhenFreeAsync(term, command.ToArray(), TestCluster.Limit);

    /// <summary>Appends as a follower in the present term does.</summary>
    public async ValueTask ReceiveAsync(params LogRecord[] records)
    {
        long previous = records[0].Index - 1;
        Assert.True(await Log.FollowAsync(
            new AppendMessage(Log.Term, previous, Log.TermAt(previous), 0, [.. records])));
        Log.Answered();
    }

    /// <summary>Commits as a follower in the present term does.</summary>
    public async ValueTask CommitAsync(long index) => Assert.True(await Log.FollowAsync(
        new AppendMessage(Log.Term, index, Log.TermAt(index), index, [])));

    /// <summary>Installs a snapshot of so many entries of term 1 in a log without entries, which
    /// then begins after it.</summary>
    public Task BeginAfterSnapshotAsync(int entries, int valueBytes = 1)
    {
        byte[] incompressible = new byte[valueBytes];
        new Random(1).NextBytes(incompressible);
        var state = new StateMachine();
        state.Apply(1, 1, CommandEncoder.KvPut("k"u8, incompressible));
        for (int i = 2; i <= entries; i++)
        {
            state.Skip(i, 1);
        }

        return _applier.InstallAsync(
            () =>
            {
                Assert.Null(_applier.WriteSnapshot(state.Capture()));
                return Task.CompletedTask;
            },
            Log.AdoptCurrentSnapshot);
    }

    /// <summary>Wins a term of which this node and these members are the voters. Its log then ends
    /// with the first entry of the term.</summary>
    public async Task LeadAsync(long term, params MemberLink[] links)
    {
        Log.ObserveTerm(term);
        await Engine.AppendAsync(new EmptyLogEntry { Term = term }, TestCluster.Limit);
        var voters = VotersOf([SelfId, .. links.Select(l => l.NodeId)]);
        Configurations.Rebase(Log.CommitIndex, voters);
        Loop.Post(new MembersChanged(voters, links, JoiningId: 0));
        Loop.Post(new ElectionWon(term));
    }

    /// <summary>A configuration of these nodes, which are not called by it.</summary>
    public static Configuration VotersOf(params int[] nodeIds) => Configuration.Found(
        FakePeer.Founding, nodeIds.Select(id => new MemberAddress(id, "127.0.0.1", id)));

    /// <summary>The term whose leader lets this node stand.</summary>
    public long ConsentTerm { get; set; }

    public bool HasLeaderConsent(long term) => term != 0 && term == ConsentTerm;

    /// <summary>Whether members take long appends in parts.</summary>
    public bool HasParts { get; init; }

    /// <summary>What a peer is sent while this node leads.</summary>
    public MemberLink NewLink(Peer peer) => new(
        peer,
        new ReplicationContext
        {
            Log = Log,
            Clock = Clock,
            ElectionTimeoutMs = ElectionTimeoutMs,
            BatchSizeEntries = () => Runtime.BatchSizeEntries,
            TakesParts = _ => HasParts,
            CannotRead = (nodeId, _) => Unread.Enqueue(nodeId),
            SnapshotIsUnreadable = _applier.SnapshotIsUnreadable,
        },
        Loop);

    /// <summary>A peer as the engine knows it.</summary>
    public RemoteMember NewMember(FakePeer fake)
    {
        var peer = fake.Dial();
        return new RemoteMember(fake.Address, peer, NewLink(peer), this);
    }

    public Ballots Ballots { get; } = new(() => 3);

    public void Balloted()
    {
    }

    public void ToldRemoved(long configurationIndex, int teller) =>
        Removals.Enqueue((configurationIndex, teller));

    private ConsensusLoop NewLoop()
    {
        var settings = new ReplicationSettings(
            Clock.TimestampFrequency / 1000.0, HeartbeatMs, ElectionTimeoutMs);
        settings.SetBatchDelay(BatchDelayMs);
        var loop = new ConsensusLoop(SelfId, Log, Clock, settings, new NodeMeters());
        loop.Confirmed += Acknowledged.Enqueue;
        loop.TermEnds += (_, laterTerm) => Endings.Enqueue(laterTerm);
        Log.Written = () => loop.Post(new EntriesWritten());
        Log.Gathers = () => loop.WritersAreMany;
        return loop;
    }

    public async ValueTask DisposeAsync()
    {
        Gate.Open();
        SnapshotGate.Open();
        TermGate.Open();
        await _applier.DisposeAsync();
        Loop.Dispose();

        // What was received last may have been awaited on the log's own thread.
        await DedicatedThread.SwitchTo();
        _records.Dispose();
        Gate.Dispose();
        SnapshotGate.Dispose();
        TermGate.Dispose();
        Directory.Delete(_directory, recursive: true);
    }
}

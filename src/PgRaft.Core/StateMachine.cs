// The replicated state machine: turns committed commands into state, the same on every member.
// Nothing local enters it: no clock, no randomness, no node id, no setting.
//
// Threading: one writer (Apply, Skip, Restore), any number of readers. One command, or a batch of
// them, builds the successor of the state aside and publishes it with one volatile write: readers
// see a state between two commands, never within one. The results of requests, and the queue of
// what can be compacted, are changed in place; so a batch has the lock that whoever copies or
// searches them takes, except while it compacts, which may take long.
// Failure: a bad command changes nothing but the applied index, and an exception before a change
// leaves the state as it was. After one within a change readers keep what was published last, and
// nothing more is applied or copied.
using System.Globalization;

using PgRaft.Core.Collections;
using PgRaft.Core.Commands;
using PgRaft.Core.Failover;
using PgRaft.Core.Kv;
using PgRaft.Core.Requests;

namespace PgRaft.Core;

/// <summary>Applies committed entries in log order and serves immutable images of the result.
/// </summary>
/// <remarks>
/// A request (a command with a <see cref="RequestId"/>) takes effect at most once, however many
/// copies of it are in the log. Threading: <see cref="Apply"/>, <see cref="Skip"/> and
/// <see cref="Restore"/> by one thread at a time; everything else by any thread. Source: Ongaro
/// 2014 §3.1, §5, §6.3.
/// </remarks>
public sealed class StateMachine
{
    private readonly Lock _gate = new();
    private AppliedState _applied = StateImage.Empty.Applied;
    private RequestTable _requests = new();
    private CompactionQueue _superseded = new();

    // With _gate: what has been applied, and is published when the batch ends.
    private long _index;
    private long _term;
    private int _dataVersion = DataVersions.OldestWritten;
    private FailoverState? _failover;
    private KvEditor? _edit;
    private bool _isChanging;
    private bool _isBroken;

    /// <summary>Log index of the last entry applied, at least 0.</summary>
    public long AppliedIndex => Current.Index;

    /// <summary>Term of the entry at <see cref="AppliedIndex"/>; 0 before the first.</summary>
    public long AppliedTerm => Current.Term;

    /// <summary>The key-value data as of <see cref="AppliedIndex"/>.</summary>
    public KvView Kv => Current.Kv;

    /// <summary>What is agreed on about the database; null = it is not managed.</summary>
    public FailoverState? Failover => Current.Failover;

    /// <summary>As <see cref="StateImage.DataVersion"/>, of the state now.</summary>
    public int DataVersion => Current.DataVersion;

    /// <summary>Bytes that versions of keys take which only reads at an earlier revision can see,
    /// and tombstones with their keys; what no compaction has dropped yet. Not part of the state:
    /// counted here, from it.</summary>
    public long HistoryBytes => Superseded.Bytes;

    internal CompactionQueue Superseded => Volatile.Read(ref _superseded);

    private AppliedState Current => Volatile.Read(ref _applied);

    /// <summary>The state now, as one consistent and immutable image. Linear in the number of
    /// requests remembered; constant in the data.</summary>
    public StateImage Capture()
    {
        lock (_gate)
        {
            RequireWhole();
            return new StateImage(_applied, _requests.Clone());
        }
    }

    /// <summary>The first revision up to which to compact so that little history is left. Linear
    /// in what would go; applying waits meanwhile.</summary>
    /// <param name="historyBytes">Most of <see cref="HistoryBytes"/> to leave, at least 0.</param>
    /// <returns>0 when no more is there; else at most the revision now.</returns>
    public long RevisionLeaving(long historyBytes)
    {
        lock (_gate)
            return _superseded.RevisionLeaving(historyBytes);
    }

    /// <summary>What came of a request, as far as it was applied here.</summary>
    /// <param name="id">Any; none is never found.</param>
    /// <param name="first">The result of its first copy; <see cref="StatusCode.NotFound"/> when
    /// whether there was one is no longer known; or default.</param>
    /// <returns>False when no copy of it was applied.</returns>
    public bool TryFindResult(RequestId id, out ApplyResult first)
    {
        first = default;
        if (id.IsNone)
            return false;
        lock (_gate)
        {
            var verdict = _requests.Judge(id, out _, out var result);
            first = verdict switch
            {
                RequestVerdict.New => default,
                RequestVerdict.Applied => result.ToResult(),
                _ => new ApplyResult { Status = StatusCode.NotFound, Revision = Kv.Revision },
            };
            return verdict != RequestVerdict.New;
        }
    }

    /// <summary>What is applied until the result is disposed of is shown to readers together, and
    /// costs less.</summary>
    /// <remarks>By the writer, which does not wait for anything meanwhile.</remarks>
    public Batch BeginBatch()
    {
        if (_gate.IsHeldByCurrentThread)
        {
            return default;
        }

        _gate.Enter();
        return new Batch(this);
    }

    /// <summary>Makes it faster to apply these commands next; changes nothing.</summary>
    /// <param name="commands">Any bytes.</param>
    public void Prefetch(IEnumerable<ReadOnlyMemory<byte>> commands)
    {
        var root = Kv.Map.Root;
        foreach (var keys in commands.Select(KeyOf).Chunk(KeyMapPrefetch.MaxKeys))
        {
            _ = KeyMapPrefetch.Load(root, keys);
        }
    }

    /// <summary>Applies one committed command and makes its effect visible to readers.</summary>
    /// <param name="index">Log index; exactly the applied index plus 1.</param>
    /// <param name="term">Term of the entry; never less than that of the one before.</param>
    /// <param name="command">An encoded command, copied where kept; empty for the engine's no-op
    /// entry.</param>
    /// <returns>The same on every member; for a request that was applied before, what came of it
    /// then. <see cref="StatusCode.BadArgument"/> when the command is malformed, names a lease
    /// (there are none in this format) or compacts the future; see <see cref="ApplyResult.Status"/>
    /// for the others. A command that is not Ok changed nothing.</returns>
    /// <exception cref="InvalidOperationException">The index or term is not the next one: an
    /// invariant of the log is broken and the node must stop.</exception>
    /// <exception cref="PgraftException"><see cref="StatusCode.WrongState"/>: the command is of a
    /// version that this build does not read. Members that do will apply it, so this one must
    /// stop.</exception>
    public ApplyResult Apply(long index, long term, ReadOnlySpan<byte> command)
    {
        int version = Command.VersionOf(command);
        if (version > DataVersions.Newest)
        {
            throw DataVersions.TooNew(EntryAt(index), version);
        }

        using var batch = BeginBatch();
        CheckNext(index, term);
        var change = new Change(index, term) { Version = version };
        if (command.IsEmpty)
        {
            return Finish(change, StatusCode.Ok);
        }

        if (Command.TryDecode(command, out var decoded) != CommandDecodeStatus.Ok)
        {
            return Finish(change, StatusCode.BadArgument);
        }

        if (decoded.Id.IsNone)
        {
            return Execute(change, decoded);
        }

        var verdict = _requests.Judge(decoded.Id, out var session, out var first);
        return verdict switch
        {
            RequestVerdict.New =>
                Execute(change with { Id = decoded.Id, Session = session }, decoded),
            RequestVerdict.Applied => Repeat(change, first),
            _ => Finish(change, StatusCode.NotFound),
        };
    }

    /// <summary>Advances the applied index over an entry that holds no command, such as a
    /// configuration.</summary>
    /// <param name="index">Log index; exactly the applied index plus 1.</param>
    /// <param name="term">Term of the entry; never less than that of the one before.</param>
    /// <exception cref="InvalidOperationException">As for <see cref="Apply"/>.</exception>
    public void Skip(long index, long term)
    {
        using var batch = BeginBatch();
        CheckNext(index, term);
        Finish(new Change(index, term), StatusCode.Ok);
    }

    /// <summary>Replaces the whole state by an image, as read from a snapshot.</summary>
    /// <param name="image">At or after the applied index.</param>
    /// <exception cref="InvalidOperationException">The image is older than what was applied: going
    /// back would show readers the past.</exception>
    public void Restore(StateImage image)
    {
        ArgumentNullException.ThrowIfNull(image);
        var before = Current;
        if (image.AppliedIndex < before.Index)
        {
            throw new InvalidOperationException(string.Create(
                CultureInfo.InvariantCulture,
                $"Cannot restore index {image.AppliedIndex} over {before.Index}."));
        }

        var requests = image.Requests.Clone();
        var superseded = CompactionQueue.Rebuild(image.Kv);
        lock (_gate)
        {
            _requests = requests;
            Volatile.Write(ref _superseded, superseded);
            (_index, _term) = (image.AppliedIndex, image.AppliedTerm);
            (_dataVersion, _failover) = (image.DataVersion, image.Applied.Failover);
            Volatile.Write(ref _applied, image.Applied);
        }
    }

    private ApplyResult Execute(Change change, in Command command)
    {
        // The leader looked at the term too; this makes a copy in another term harmless.
        if (command.ExpectedTerm != 0 && command.ExpectedTerm != change.Term)
        {
            return Finish(change, StatusCode.NotDone);
        }

        _isChanging = true;
        var result = command.Type switch
        {
            CommandType.KvPut => Put(change, command),
            CommandType.KvDelete => Delete(change, command.Key),
            CommandType.KvCompact => Compact(change, command.Revision),
            CommandType.KvCas => CompareAndSet(change, command),
            CommandType.Failover => Replace(change, command.Value),
            CommandType.Record => SetRecord(change, command.Value),
            _ => Finish(change, StatusCode.Ok),
        };
        _isChanging = false;
        return result;
    }

    private ApplyResult Put(Change change, in Command command)
    {
        if (command.LeaseId != 0)
        {
            return Finish(change, StatusCode.BadArgument);
        }

        bool existed = Edit().Put(command.Key, command.Value, command.LeaseId);
        NoteSuperseded();
        return Finish(change with { Existed = existed }, StatusCode.Ok);
    }

    private ApplyResult Delete(Change change, ReadOnlySpan<byte> key)
    {
        bool existed = Edit().Delete(key);
        NoteSuperseded();
        return Finish(change with { Existed = existed }, StatusCode.Ok);
    }

    private ApplyResult CompareAndSet(Change change, in Command command)
    {
        long modRevision = Edit().ModRevisionOf(command.Key);
        bool exists = modRevision != 0;
        if (modRevision != command.Revision)
        {
            return Finish(change with { Existed = exists }, StatusCode.Ok);
        }

        Edit().Put(command.Key, command.Value, leaseId: 0);
        NoteSuperseded();
        return Finish(change with { Existed = exists, Matched = true }, StatusCode.Ok);
    }

    // Matched tells whether it was decided in the state that it changes.
    private ApplyResult Replace(Change change, ReadOnlySpan<byte> bytes)
    {
        if (!FailoverStateFormat.TryDecode(bytes, out var next))
        {
            return Finish(change, StatusCode.BadArgument);
        }

        next = _failover is null ? next : ClusterRecords.Keep(_failover, next);
        return next.Revision == (_failover?.Revision ?? 0) + 1
            ? Finish(change with { Matched = true, Failover = next }, StatusCode.Ok)
            : Finish(change, StatusCode.Ok);
    }

    private ApplyResult SetRecord(Change change, ReadOnlySpan<byte> bytes) =>
        _failover is null || RecordChange.Decode(bytes) is not { } wanted
            ? Finish(change, StatusCode.BadArgument)
            : wanted.ApplyTo(_failover, change.Index) switch
            {
                null => Finish(change, StatusCode.Ok),
                { Records.AreWithinLimits: false } => Finish(change, StatusCode.TooLarge),
                var next => Finish(change with { Matched = true, Failover = next }, StatusCode.Ok),
            };

    // Compacting what is compacted already is done, not wrong: members may propose it twice.
    private ApplyResult Compact(Change change, long revision)
    {
        Publish();
        var view = Kv;
        if (revision > view.Revision)
        {
            return Finish(change, StatusCode.BadArgument);
        }

        if (revision <= view.CompactedRevision)
        {
            return Finish(change, StatusCode.Ok);
        }

        var edit = Edit();
        _gate.Exit();
        try
        {
            edit.Compact(revision, _superseded.KeysUpTo(revision));
        }
        finally
        {
            _gate.Enter();
        }

        _superseded.DequeueUpTo(revision);
        return Finish(change, StatusCode.Ok);
    }

    private KvEditor Edit() => _edit ??= new KvEditor(_applied.Kv);

    private void NoteSuperseded()
    {
        if (_edit!.SupersededKey is { } key)
        {
            _superseded.Enqueue(_edit.Revision, key, _edit.SupersededBytes);
        }
    }

    private ApplyResult Repeat(Change change, SlotResult first)
    {
        Finish(change, StatusCode.Ok);
        return first.ToResult();
    }

    private ApplyResult Finish(Change change, StatusCode status)
    {
        var result = new ApplyResult
        {
            Status = status,
            Revision = _edit?.Revision ?? _applied.Kv.Revision,
            Index = change.Index,
            Existed = change.Existed,
            Matched = change.Matched,
        };
        if (!change.Id.IsNone)
        {
            _requests.Record(change.Id, change.Session, result);
        }

        (_index, _term) = (change.Index, change.Term);
        _dataVersion = Math.Max(change.Version, _dataVersion);
        _failover = change.Failover ?? _failover;
        return result;
    }

    private void Publish()
    {
        if (_index != _applied.Index)
        {
            Volatile.Write(ref _applied, new AppliedState(
                _index, _term, _edit?.Freeze() ?? _applied.Kv, _dataVersion, _failover));
        }

        _edit = null;
    }

    private void EndBatch()
    {
        try
        {
            if (_isChanging)
            {
                _isBroken = true;
            }
            else
            {
                Publish();
            }
        }
        finally
        {
            _gate.Exit();
        }
    }

    private void RequireWhole()
    {
        if (_isBroken)
        {
            throw new InvalidOperationException("A change was broken off.");
        }
    }

    private static ReadOnlyMemory<byte> KeyOf(ReadOnlyMemory<byte> bytes) =>
        Command.TryDecode(bytes.Span, out var command) == CommandDecodeStatus.Ok
        && bytes.Span.Overlaps(command.Key, out int start)
            ? bytes.Slice(start, command.Key.Length)
            : default;

    private static string EntryAt(long index) =>
        string.Create(CultureInfo.InvariantCulture, $"log entry {index}");

    private void CheckNext(long index, long term)
    {
        RequireWhole();
        if (index != _index + 1 || term < _term)
        {
            throw new InvalidOperationException(string.Create(
                CultureInfo.InvariantCulture,
                $"Entry {index} of term {term} does not follow entry {_index} of term {_term}."));
        }
    }

    /// <summary>Entries that are shown to readers together.</summary>
    public readonly ref struct Batch
    {
        private readonly StateMachine? _machine;

        internal Batch(StateMachine machine) => _machine = machine;

        /// <summary>Shows them; does nothing for a batch within another.</summary>
        public void Dispose() => _machine?.EndBatch();
    }

    /// <summary>An entry on its way: whose request it is, and what came of it.</summary>
    private readonly record struct Change(long Index, long Term)
    {
        /// <summary>Data version of its command; 0 = it has none.</summary>
        public int Version { get; init; }

        /// <summary>Whose result to remember, or none.</summary>
        public RequestId Id { get; init; }

        /// <summary>The session of <see cref="Id"/>, or null when it is to be opened.</summary>
        public RequestTable.Session? Session { get; init; }

        /// <summary>The failover state after it; null = as before.</summary>
        public FailoverState? Failover { get; init; }

        public bool Existed { get; init; }

        public bool Matched { get; init; }
    }
}

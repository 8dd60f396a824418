// Authentication of members that needs no set-up. The servers of a managed database are physical
// copies of each other, so they share random bytes already; the member key is derived from those.
//
// Why it is hard: to require the key must never cut a member off, or it would cause a failover.
// So every node always offers the proof (KeyExchange), and begins to require it only when all
// members are known to give it. Each decides that alone, and then keeps to it. A node without
// members has nobody to wait for, and nobody to ask whether its cluster requires the key: it
// requires the key if its database is a copy of one whose member did, which has left a mark there.
// Threading: any thread; only KeepAsync writes files. Failure: what cannot be saved is in force all
// the same, and is tried again.
using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Storage;
using PgRaft.Core;

namespace PgRaft.Consensus.Transport.Security;

/// <summary>This node's keys, and whether it requires them of its peers.</summary>
internal sealed partial class MemberKey
{
    /// <summary>Part of every refusal for the key.</summary>
    public const string NotProved = "does not prove that it has the cluster's database";

    /// <summary>Why a peer may not, for a refusal.</summary>
    public const string Causes = "it has another database or node_id, or has "
        + "pgraft.auth_enabled or pgraft.tls_enabled on";

    private static readonly TimeSpan SaveAgainAfter = TimeSpan.FromSeconds(10);
    private readonly NodeOptions _options;
    private readonly SharedDatabase _database;
    private readonly Func<RuntimeOptions> _runtime;
    private readonly Func<IEnumerable<int>> _members;
    private readonly byte[][] _ofDatabase;
    private readonly bool _isNewCluster;
    private readonly bool _wasMarked;
    private readonly ConcurrentDictionary<int, KeyProof> _proofs = new();
    private TaskCompletionSource _changed = NewSignal();
    private volatile MemberKeyFile? _state;
    private MemberKeyFile? _saved;

    /// <summary>Reads what the node's data directory, which must be open, has of it.</summary>
    /// <param name="options">The node's settings.</param>
    /// <param name="database">What the key is derived from.</param>
    /// <param name="runtime">The settings that may change, as they are now.</param>
    /// <param name="members">The node ids of the newest configuration.</param>
    /// <exception cref="PgraftException">The file is damaged.</exception>
    public MemberKey(
        NodeOptions options, SharedDatabase database, Func<RuntimeOptions> runtime,
        Func<IEnumerable<int>> members)
    {
        (_options, _database, _runtime, _members) = (options, database, runtime, members);
        _state = _saved = MemberKeyFile.Read(options.Io, options.DataDirectory);
        _isNewCluster = _saved is not null
            || !options.Io.Exists(Path.Combine(options.DataDirectory, database.RecordName));
        _wasMarked = DurableFile.Exists(database.MarkFile);

        // pg_resetwal leaves zeros where it has to guess.
        _ofDatabase = database.Nonce.Span.ContainsAnyExcept((byte)0)
            ? [Hmac.Of(database.Nonce.Span, "pgraft member key"u8)]
            : [];
    }

    /// <summary>That of the database, and the one that was saved if it is another.</summary>
    public IReadOnlyList<byte[]> Keys =>
        _state is { Key: { Length: > 0 } saved } && !_ofDatabase.Any(k => k.SequenceEqual(saved))
            ? [.. _ofDatabase, saved]
            : _ofDatabase;

    /// <summary>Whether this node has found that all members prove the key, and requires it.
    /// </summary>
    public bool IsSettled => _state is { IsRequired: true } && Mode != KeyMode.Off;

    /// <summary>Whether peers that do not prove the key are refused. A read replica has no
    /// members to wait for.</summary>
    public bool IsRequired => IsSettled
        || (_options.IsReplica && Mode != KeyMode.Off && Keys.Count > 0) || (IsWanted
        && (HasMembers ? Awaited().Length == 0 : _wasMarked || Mode == KeyMode.On)
        && Keys.Count > 0);

    /// <summary>What keeps the port open although it should not be; null = nothing.</summary>
    public OpenPort? OpenPort =>
        IsRequired || !(HasMembers || _options.IsReplica)
        || !(IsWanted || _runtime().ManagesDatabase)
            ? null
            : new OpenPort(IsWanted ? Awaited() : []);

    private KeyMode Mode => _runtime().KeyMode;

    private bool HasMembers => _members().Any();

    private bool IsWanted => Mode == KeyMode.On
        || (Mode == KeyMode.Auto && _isNewCluster && _runtime().ManagesDatabase);

    /// <summary>A caller has said hello. Any host can use a member's number, and must not undo
    /// what the member has proved: this node would wait for that proof for ever.</summary>
    public void HeardFromCaller(int nodeId, KeyProof proof)
    {
        if (proof.Key is not null || _proofs.GetValueOrDefault(nodeId).Key is null)
        {
            Heard(nodeId, proof);
        }
    }

    /// <summary>A node whose identity fits has said hello.</summary>
    public void Heard(int nodeId, KeyProof proof)
    {
        if (nodeId is >= Limits.MinNodeId and <= Limits.MaxNodeId)
        {
            bool isSame = _proofs.TryGetValue(nodeId, out var before) && before == proof;
            _proofs[nodeId] = proof;
            if (!isSame)
            {
                Review();
            }
        }
    }

    /// <summary>The settings or the members have changed.</summary>
    public void Review() => Volatile.Read(ref _changed).TrySetResult();

    /// <summary>Saves what this node requires whenever that changes, until it stops.</summary>
    /// <param name="greet">Connects to a member; followers have no other reason to.</param>
    /// <param name="logger">Told of each change.</param>
    /// <param name="token">Ends it.</param>
    public async Task KeepAsync(Action<int> greet, ILogger logger, CancellationToken token)
    {
        bool isMarked = _wasMarked;
        while (true)
        {
            token.ThrowIfCancellationRequested();
            var changed = NewSignal();
            Interlocked.Exchange(ref _changed, changed);
            Decide(logger);
            Array.ForEach(IsWanted && !IsSettled ? Awaited() : [], greet);
            var pause = Timeout.InfiniteTimeSpan;
            if (_state is { } state && (state != _saved || state.IsRequired != isMarked))
            {
                await DedicatedThread.SwitchTo();
                bool isSaved = TrySave(state, logger);
                isMarked = isSaved ? state.IsRequired : isMarked;
                pause = isSaved ? pause : SaveAgainAfter;
            }

            await changed.Task.WaitAsync(pause, token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static TaskCompletionSource NewSignal() =>
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    // A member that requires the key has had the proof of all: one that is down need not be heard.
    private int[] Awaited()
    {
        int self = _options.Self.NodeId;
        int[] others = [.. _members().Where(id => id != self)];
        bool isVouched = others.Any(id => _proofs.GetValueOrDefault(id).IsRequired);
        return Keys.Count == 0
            ? [self]
            :
            [
                .. others.Where(
                    id => _proofs.TryGetValue(id, out var proof) ? proof.Key is null : !isVouched),
            ];
    }

    private void Decide(ILogger logger)
    {
        if (_state is { IsRequired: true } required)
        {
            if (Mode == KeyMode.Off)
            {
                _state = required with { IsRequired = false };
                LogNotRequired(logger);
            }
        }
        else if (HasMembers && IsRequired)
        {
            byte[]? common = _members().Select(id => _proofs.GetValueOrDefault(id).Key)
                .FirstOrDefault(key => key is not null);
            _state = new MemberKeyFile(true, common ?? Keys[0]);
            LogRequired(logger);
        }
        else if (_state is null && _isNewCluster && _runtime().ManagesDatabase
            && HasMembers)
        {
            // So that the cluster still counts as new after a restart.
            _state = new MemberKeyFile(false, []);
        }
    }

    private bool TrySave(MemberKeyFile state, ILogger logger)
    {
        try
        {
            state.Write(_options.Io, _options.DataDirectory);
            _saved = state;
            if (state.IsRequired)
            {
                DurableFile.CreateEmpty(_database.MarkFile);
            }
            else
            {
                DurableFile.Delete(_database.MarkFile);
            }

            return true;
        }
        catch (Exception e) when (e is PgraftException || StorageErrors.IsExpected(e))
        {
            LogNotSaved(logger, e.Message);
            return false;
        }
    }

    [LoggerMessage(210, LogLevel.Information,
        "members are authenticated: from now on this node refuses peers that do not have the "
        + "cluster's database")]
    private static partial void LogRequired(ILogger logger);

    [LoggerMessage(211, LogLevel.Warning,
        "members are no longer authenticated, because pgraft.authenticate_members is off")]
    private static partial void LogNotRequired(ILogger logger);

    [LoggerMessage(212, LogLevel.Warning,
        "could not save whether members are authenticated, and tries again: {Reason}")]
    private static partial void LogNotSaved(ILogger logger, string reason);
}

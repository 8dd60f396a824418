// PostgreSQL for the core: the permit in shared memory, and orders that the worker's main thread
// fetches, one at a time, and answers with what the server is like. Threading: the permit from any
// thread; orders too, under a lock; they are fetched and answered by the main thread. Failure: an
// order that was refused is a PgraftException; one that is not answered, because the main thread
// has left, waits for ever, like everything it would do.
using System.Runtime.InteropServices;

using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;

namespace PgRaft.Native;

internal sealed unsafe partial class DatabasePort(ulong* permit, WakeEvent wake) : IDatabase
{
    private const int BootClock = 7;
    private const ulong EndMask = Abi.PermitNotNeeded;
    private const ulong Held = EndMask + 1;
    private const int EpochShift = 41;

    private readonly Lock _lock = new();
    private readonly Queue<Order> _waiting = new();
    private Order? _taken;

    public long NowMs
    {
        get
        {
            _ = ReadClock(BootClock, out var now);
            return (now.Seconds * 1000) + (now.Nanoseconds / 1_000_000);
        }
    }

    public Permit Permit
    {
        get
        {
            ulong word = Volatile.Read(ref *permit);
            return (word & EndMask) == EndMask
                ? Permit.NotNeeded
                : new((long)(word >> EpochShift), (long)(word & EndMask), (word & Held) != 0);
        }

        set
        {
            Interlocked.Exchange(
                ref *permit,
                ((ulong)value.Epoch << EpochShift) | (value.IsHeld ? Held : 0)
                    | ((ulong)value.EndMs & EndMask));
            wake.Signal();
        }
    }

    public Task<ServerState> GetStateAsync() =>
        RunAsync(new PgraftOrder { Code = (int)AbiOrder.Look });

    public Task<ServerState> SetRoleAsync(RoleSettings role, string connInfo) =>
        RunAsync(OrderOf(AbiOrder.SetRole, role, connInfo));

    public Task<ServerState> SetTokensAsync(IReadOnlyList<MemberToken> tokens)
    {
        var order = new PgraftOrder
        {
            Code = (int)AbiOrder.SetTokens,
            MemberCount = Math.Min(tokens.Count, Abi.MaxStandbys),
        };
        for (int i = 0; i < order.MemberCount; i++)
        {
            (order.Members[i], order.Tokens[i]) = tokens[i];
        }

        return RunAsync(order);
    }

    public Task<ServerState> PromoteAsync() =>
        RunAsync(new PgraftOrder { Code = (int)AbiOrder.Promote });

    public Task<ServerState> EndSessionsAsync() =>
        RunAsync(new PgraftOrder { Code = (int)AbiOrder.EndSessions });

    public Task<ServerState> KeepSessionsAsync() =>
        RunAsync(new PgraftOrder { Code = (int)AbiOrder.KeepSessions });

    public Task<ServerState> EndKeptSessionsAsync(int most) =>
        RunAsync(new PgraftOrder { Code = (int)AbiOrder.EndKeptSessions, Needed = most });

    public Task<ServerState> ApplySettingsAsync(long revision, bool isForPromotion) =>
        RunAsync(new PgraftOrder
        {
            Code = (int)AbiOrder.ApplySettings,
            Epoch = revision,
            Needed = isForPromotion ? 1 : 0,
        });

    public Task<ServerState> TryLoginRulesAsync() =>
        RunAsync(new PgraftOrder { Code = (int)AbiOrder.TryLoginRules });

    public Task<ServerState> DrainAsync() =>
        RunAsync(new PgraftOrder { Code = (int)AbiOrder.Drain });

    public Task<ServerState> ReloadAsync() =>
        RunAsync(new PgraftOrder { Code = (int)AbiOrder.Reload });

    public Task<ServerState> CheckUpstreamsAsync() =>
        RunAsync(new PgraftOrder { Code = (int)AbiOrder.CheckUpstreams });

    public Task<ServerState> JoinAsync(JoinKind how, long epoch, string source)
    {
        var order = OrderOf(AbiOrder.Join, new RoleSettings(epoch), source);
        order.Join = (int)how;
        return RunAsync(order);
    }

    /// <summary>For the main thread: the order that waits.</summary>
    public bool TryTake(PgraftOrder* destination)
    {
        lock (_lock)
        {
            if (!_waiting.TryDequeue(out var order))
            {
                return false;
            }

            _taken = order;
            *destination = order.Content;
            return true;
        }
    }

    /// <summary>For the main thread: what the server is like after it.</summary>
    public void Complete(PgraftDatabase* seen)
    {
        Order? order;
        lock (_lock)
        {
            (order, _taken) = (_taken, null);
        }

        if (seen->Status == (int)StatusCode.Ok)
        {
            order?.Done.TrySetResult(StateOf(seen));
        }
        else
        {
            order?.Done.TrySetException(
                new PgraftException((StatusCode)seen->Status, CText.Read(seen->Error)));
        }
    }

    private Task<ServerState> RunAsync(PgraftOrder content)
    {
        var order = new Order(content);
        lock (_lock)
        {
            _waiting.Enqueue(order);
        }

        wake.Signal();
        return order.Done.Task;
    }

    private static PgraftOrder OrderOf(AbiOrder code, RoleSettings role, string connInfo)
    {
        var order = new PgraftOrder
        {
            Code = (int)code,
            Epoch = role.Epoch,
            Upstream = role.Upstream,
            UsesArchive = role.UsesArchive ? 1 : 0,
        };
        if (role.Quorum is { } quorum)
        {
            order.Needed = quorum.Needed;
            order.StandbyCount = Math.Min(quorum.Standbys.Count, Abi.MaxStandbys);
            for (int i = 0; i < order.StandbyCount; i++)
            {
                order.Standbys[i] = quorum.Standbys[i];
            }
        }

        int[] kept = [.. role.Members, .. role.Replicas.Select(id => -id)];
        order.MemberCount = Math.Min(kept.Length, Abi.MaxStandbys);
        for (int i = 0; i < order.MemberCount; i++)
        {
            order.Members[i] = kept[i];
        }

        CText.Write(connInfo, new Span<byte>(order.Conninfo, Abi.ConnInfoBytes));
        return order;
    }

    private static ServerState StateOf(PgraftDatabase* seen)
    {
        var standbys = new FollowingServer[seen->StandbyCount];
        for (int i = 0; i < standbys.Length; i++)
        {
            standbys[i] = new FollowingServer(
                seen->Standbys[i], seen->StandbyLsns[i], seen->IsCaughtUp[i] != 0);
        }

        return new ServerState
        {
            SystemId = seen->SystemId,
            Role = (ServerRole)seen->Role,
            EndLsn = seen->EndLsn,
            ReplayedLsn = seen->ReplayedLsn,
            OldestLsn = seen->OldestLsn,
            Timeline = seen->Timeline,
            LagMs = seen->LagMs,
            RoleEpoch = seen->RoleEpoch,
            RoleUpstream = seen->RoleUpstream,
            IsReceiving = seen->IsReceiving != 0,
            IsConnecting = seen->IsConnecting != 0,
            HasCheckpoint = seen->HasCheckpoint != 0,
            Committing = seen->Committing,
            Sessions = seen->Sessions,
            KeptSessions = (int)seen->KeptSessions,
            Port = seen->Port,
            IsEnding = seen->IsEnding != 0,
            IsShuttingDown = seen->IsShuttingDown != 0,
            HasPendingRestart = seen->HasPendingRestart != 0,
            StartedUnixMs = seen->StartedUnixMs,
            StalledMs = seen->StalledMs,
            Crashes = seen->Crashes,
            IsTorn = seen->IsTorn != 0,
            IsIncomplete = seen->IsIncomplete != 0,
            ReceivedLsn = seen->ReceivedLsn,
            LacksWholeRecord = seen->LacksWholeRecord != 0,
            NeededLsn = seen->NeededLsn,
            ConfirmedLsn = seen->ConfirmedLsn,
            NeededTimeline = seen->NeededTimeline,
            Standbys = standbys,
            StartedLsn = seen->StartedLsn,
            Token = seen->Token,
            IsDelayed = seen->IsDelayed != 0,
            IsRecovered = seen->IsRecovered != 0,
            Unarchived = seen->Unarchived,
            Archive = ArchiveOf(seen),
            RewindRoomBytes = seen->RewindRoomBytes,
            HasSettingsError = seen->HasSettingsError != 0,
            HasLostSettings = seen->HasLostSettings != 0,
            HasLowLimits = seen->HasLowLimits != 0,
            Slots = new SlotCount(
                seen->Slots, Math.Max(seen->MissingSlots, 0), IsUntold: seen->MissingSlots < 0),
            Version = seen->ServerVersion,
            Poolers = (PoolerWord)seen->PoolerWord,
            UndrainedPoolers = (int)seen->UndrainedPoolers,
            Settings = new(
                seen->SettingsRevision, (SettingsMarks)seen->SettingsMarks,
                *seen->PendingSettings == 0 ? null : CText.Read(seen->PendingSettings),
                *seen->SettingsProblem == 0 ? null : CText.Read(seen->SettingsProblem)),
        };
    }

    private static ArchiveState ArchiveOf(PgraftDatabase* seen) => new()
    {
        IsFailing = seen->IsArchiveFailing != 0,
        IsStuck = seen->IsArchiverStuck != 0,
        IsPiledUp = seen->IsWalPiledUp != 0,
        IsPaused = seen->IsWalPaused != 0,
        Failure = *seen->ArchiveFailure == 0
            ? null
            : ArchiveState.WithoutSecrets(CText.Read(seen->ArchiveFailure)),
        DroppedUnixMs = seen->DroppedUnixMs,
        DroppedLsn = seen->DroppedLsn,
    };

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    private static partial int ReadClock(int clock, out TimeSpec time);

    [StructLayout(LayoutKind.Sequential)]
    private struct TimeSpec
    {
        public long Seconds;
        public long Nanoseconds;
    }

    private sealed record Order(PgraftOrder Content)
    {
        public TaskCompletionSource<ServerState> Done { get; } =
            new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}

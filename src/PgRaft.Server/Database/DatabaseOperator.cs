// An operator's orders about the database, on the leader: OperatorOrders checks each, and this
// proposes it and waits for the outcome.
// Threading: any number of requests at once; each proposal is made in the state that it was checked
// in. Failure: PgraftException that says what was not done, and why.
using PgRaft.Core;
using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

/// <summary>New rules of failover; null = that one stays.</summary>
internal sealed record RuleChanges(
    SyncMode? Mode, int? Standbys, int? FailoverAfterMs, long? MaxLagBytes)
{
    public static readonly RuleChanges None = new(null, null, null, null);

    public LeaderOrder OrderOf(OperatorOrders orders) =>
        orders.Configure(Mode, Standbys, FailoverAfterMs, MaxLagBytes);
}

/// <param name="leader">This node's.</param>
/// <param name="caller">Who orders, for the history.</param>
internal sealed class DatabaseOperator(DatabaseLeader leader, string caller)
{
    private const int CheckMs = 10;
    private const int HearLimitMs = 1500;

    /// <summary>Makes another server the primary, without losing a commit.</summary>
    /// <param name="targetId">A standby; 0 = the best one.</param>
    /// <param name="token">Ends the waiting, not the handover.</param>
    public async Task SwitchOverAsync(int targetId, CancellationToken token)
    {
        var (state, order) = await OnceHeardAsync(o => o.SwitchOver(targetId), token)
            .ConfigureAwait(false);
        if (order.Proposal is not { Successor: var successor })
        {
            return;
        }

        await ProposeAsync(state, order).ConfigureAwait(false);
        await WaitForPrimaryAsync(state, successor, token).ConfigureAwait(false);

        // The successor may have failed after the epoch had ended.
        int primary = leader.RequireManaged().Primary;
        if (primary == state.Primary || (targetId != 0 && primary != targetId))
        {
            throw new PgraftException(
                StatusCode.WrongState, $"node {successor} did not take over",
                $"Node {primary} is the primary now.", "Look at pgraft.cluster, and try again.");
        }
    }

    /// <summary>Replaces the primary now.</summary>
    /// <param name="acceptsLoss">Also if acknowledged commits may be lost by it.</param>
    /// <param name="token">Ends the waiting, not the failover.</param>
    public async Task FailOverAsync(bool acceptsLoss, CancellationToken token)
    {
        var (state, order) = await OnceHeardAsync(o => o.FailOver(acceptsLoss), token)
            .ConfigureAwait(false);
        if (order.Proposal is not null)
        {
            await leader.ProposeAsync(state, Recorded(state, order)).ConfigureAwait(false);
        }

        // The leader may have ended the epoch itself meanwhile. Any other change undoes the order.
        long epoch = leader.Use((machine, cluster) =>
        {
            machine.OnForcedFailover(cluster.State!, acceptsLoss, caller, DatabaseLeader.NowMs);
            return cluster.State!.Epoch;
        });
        if (order.Proposal?.Epoch > epoch)
        {
            throw Overtaken();
        }

        await WaitForPrimaryAsync(state, 0, token).ConfigureAwait(false);
    }

    /// <summary>Keeps a silent primary for a while.</summary>
    /// <returns>Until when, Unix time in milliseconds.</returns>
    public async Task<long> PauseAsync(long milliseconds)
    {
        var state = leader.RequireManaged();
        long until = milliseconds <= 0
            ? 0
            : TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds() + milliseconds;
        await ProposeAsync(state, Check(state, o => o.Pause(until))).ConfigureAwait(false);
        return until;
    }

    /// <summary>Changes what commits wait for, and when a silent primary is replaced. Returns when
    /// strict mode is in force.</summary>
    public Task ConfigureAsync(RuleChanges rules, CancellationToken token)
    {
        var state = leader.RequireManaged();
        return ChangeRulesAsync(state, Check(state, rules.OrderOf), token);
    }

    /// <summary>Changes nothing, and refuses what could not be changed.</summary>
    public (long Revision, ClusterSettings Wanted) PlanConfig(
        SettingChange[] changes, RuleChanges? rules)
    {
        var state = leader.RequireManaged();
        _ = Check(state, o => rules?.OrderOf(o));
        return Check(state, o => o.PlanConfig(changes));
    }

    /// <summary>Returns when each server that is up has compared its settings.</summary>
    public async Task SetConfigAsync(
        SettingChange[] changes, long triedRevision, RuleChanges? rules, CancellationToken token)
    {
        var (state, order) = await OnceHeardAsync(
            o => o.SetConfig(changes, triedRevision, rules?.OrderOf(o) ?? default), token)
            .ConfigureAwait(false);
        if (order.Proposal is not null)
        {
            await (rules is null
                ? ProposeAsync(state, order)
                : ChangeRulesAsync(state, order, token)).ConfigureAwait(false);
        }

        while (leader.RequireManaged() is var now
            && Check(now, o => o.GetSettings()).Any(m => m.Settings?.IsOf(now) == false))
        {
            await Task.Delay(CheckMs, token).ConfigureAwait(false); // between two checks
        }
    }

    /// <summary>Returns when it has begun: the caller's own server may be the first.</summary>
    public Task BeginRestartAsync(bool isForAll, bool isHeld, CancellationToken token)
    {
        var cluster = leader.Use((_, view) => view);
        return ChangeAsync(o => o.BeginRestart(isForAll, cluster, isHeld), token);
    }

    /// <summary>Returns when an order's state is agreed on.</summary>
    public async Task ChangeAsync(Func<OperatorOrders, LeaderOrder> check, CancellationToken token)
    {
        var (state, order) = await OnceHeardAsync(check, token).ConfigureAwait(false);
        if (order.Proposal is not null)
        {
            await ProposeAsync(state, order).ConfigureAwait(false);
        }
    }

    private static PgraftException Overtaken() => new(
        StatusCode.NotDone, "another change replaced this one", null,
        "Look at pgraft.cluster, and try again.");

    private async Task ChangeRulesAsync(
        FailoverState state, LeaderOrder order, CancellationToken token)
    {
        var permits = leader.Use((machine, _) => machine.Permits);
        try
        {
            if (Permits.LengthMs(order.Proposal!) < Permits.LengthMs(state))
            {
                permits.LimitMs = Permits.LengthMs(order.Proposal!);

                // Until the last longer one has ended.
                await Task.Delay(Permits.LengthMs(state), token).ConfigureAwait(false);
            }

            await ProposeAsync(state, order).ConfigureAwait(false);
        }
        finally
        {
            permits.LimitMs = Permits.LongestMs;
        }

        while (order.Proposal!.Mode == SyncMode.Strict
            && !Check(leader.RequireManaged(), o => o.IsModeInForce))
        {
            await Task.Delay(CheckMs, token).ConfigureAwait(false); // between two checks
        }
    }

    private async Task ProposeAsync(FailoverState before, LeaderOrder order)
    {
        if (!await leader.ProposeAsync(before, Recorded(before, order)).ConfigureAwait(false))
        {
            throw Overtaken();
        }
    }

    private LeaderOrder Recorded(FailoverState before, LeaderOrder order) => leader.Use(
        (machine, cluster) => machine.Recorded(
            order with { OrderedBy = caller }, cluster with { State = before },
            DatabaseLeader.NowMs));

    private T Check<T>(FailoverState state, Func<OperatorOrders, T> check) => leader.Use(
        (machine, cluster) =>
            check(new OperatorOrders(machine, state, cluster.Members, DatabaseLeader.NowMs)));

    // A leader that has just been elected may not have heard the members yet.
    private async Task<(FailoverState State, LeaderOrder Order)> OnceHeardAsync(
        Func<OperatorOrders, LeaderOrder> check, CancellationToken token)
    {
        long giveUpMs = DatabaseLeader.NowMs + HearLimitMs;
        while (true)
        {
            var state = leader.RequireManaged();
            try
            {
                return (state, Check(state, check));
            }
            catch (PgraftException) when (DatabaseLeader.NowMs < giveUpMs)
            {
                await Task.Delay(CheckMs, token).ConfigureAwait(false); // between two checks
            }
        }
    }

    private async Task WaitForPrimaryAsync(
        FailoverState before, int wantedId, CancellationToken token)
    {
        while (true)
        {
            var state = leader.RequireManaged();
            if (state.Phase == EpochPhase.Running
                && (state.Epoch > before.Epoch || before.Phase == EpochPhase.Vacant))
            {
                return;
            }

            if (wantedId != 0 && state is { IsSteady: true }
                && state.Revision > before.Revision + 1)
            {
                throw new PgraftException(
                    StatusCode.NotDone, $"node {wantedId} did not take over in time",
                    $"Node {state.Primary} is still the primary.");
            }

            await Task.Delay(CheckMs, token).ConfigureAwait(false); // between two checks
        }
    }
}

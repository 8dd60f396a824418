// Everything that can happen next in the small world: what PostgreSQL, the clients, time and chance
// do is written here; what the leader and the members do is what the product decides.
//
// Threading: one instance a search. Failure: none.
using System.Numerics;
using System.Runtime.InteropServices;
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover;

/// <summary>How much may happen.</summary>
internal sealed record Bounds
{
    public int Epochs { get; init; } = 3;

    public int Commits { get; init; } = 1;

    public int Restarts { get; init; }

    public int Losses { get; init; }

    public int PromotionsByHand { get; init; }

    public int QuorumChanges { get; init; }

    public int Wal { get; init; } = 5;

    public int Needed { get; init; } = 1;

    public SyncMode Mode { get; init; } = SyncMode.Sync;

    /// <summary>What the third server is there for.</summary>
    public Part Last { get; init; }
}

internal enum StepKind
{
    Normal,

    /// <summary>It need not ever happen.</summary>
    Fault,

    /// <summary>A standby has taken WAL that does not follow its own.</summary>
    MixesHistories,
}

/// <summary>A situation that can follow.</summary>
/// <param name="World">The situation.</param>
/// <param name="Text">What has happened; {0} and {1} are servers.</param>
/// <param name="Who">The first of them.</param>
/// <param name="Whom">The second.</param>
/// <param name="Kind">What is special about it.</param>
internal readonly record struct Step(
    World World, string Text, int Who = 0, int Whom = 0, StepKind Kind = StepKind.Normal)
{
    public override string ToString() => string.Format(
        System.Globalization.CultureInfo.InvariantCulture,
        Text, (char)('A' + Who), (char)('A' + Whom));
}

internal sealed class Steps(Bounds bounds, Rule without)
{
    private const int PermitTicks = 1;
    private readonly List<Step> _found = [];
    private readonly Dictionary<UInt128, LeaderAction[]> _leaderActions = [];

    /// <summary>All that can happen next; the list is used again by the next call.</summary>
    public IReadOnlyList<Step> After(in World world)
    {
        _found.Clear();
        var decisions = new Decisions(world, without, bounds);
        PassTime(world);
        ElectLeader(world);
        Lead(world, decisions);
        for (int i = 0; i < World.Size; i++)
        {
            if (world.IsLost(i) || world.Servers[i].Part == Part.Witness)
            {
                continue;
            }

            Permit(world, i, decisions);
            Commit(world, i);
            Replicate(world, i);
            Decide(world, i, decisions);
            Fail(world, i);
        }

        return _found;
    }

    private bool Keeps(Rule rule) => without != rule;

    private void Add(
        in World world, string text, int who = 0, int whom = 0, StepKind kind = StepKind.Normal) =>
        _found.Add(new Step(world, text, who, whom, kind));

    private void PassTime(World world)
    {
        world.PermitsEnd -= (byte)(world.PermitsEnd > 0 ? 1 : 0);
        for (int i = 0; i < World.Size; i++)
        {
            ref var server = ref world.Servers[i];
            server.Permit -= (byte)(server.Permit > 0 ? 1 : 0);
            if (server.LatePermit > (Keeps(Rule.CountedFromAsking) ? 0 : 1))
            {
                server.LatePermit--;
            }

            if (server.LatePermit == 0)
            {
                server.LateEpoch = 0;
            }
        }

        Add(world, "time passes");
    }

    private void ElectLeader(World world)
    {
        world.PermitsEnd = (byte)(Keeps(Rule.PermitsOfOtherLeaders) ? PermitTicks : 0);
        Add(world, "another Raft leader is elected");
    }

    // Most situations differ only in what the leader cannot see.
    private LeaderAction[] LeaderActions(World world)
    {
        world.Answers = default;
        world.Answered = world.Commits = world.Restarts = world.PromotionsByHand = 0;
        for (int i = 0; i < World.Size; i++)
        {
            ref var server = ref world.Servers[i];
            server.Permit = server.LatePermit = server.LateEpoch = server.IsConnected = 0;
            server.Commit = server.Confirmed = server.IsReplicated = 0;
            if (i != world.Primary)
            {
                server.Standbys = server.Needed = server.IsPrimary = 0;
                server.Wal.Records = default;
            }
        }

        ref var actions = ref CollectionsMarshal.GetValueRefOrAddDefault(
            _leaderActions, Search.HashOf(world), out _);
        return actions ??= [.. new Decisions(world, without, bounds).LeaderActions()];
    }

    private void Lead(in World world, Decisions decisions)
    {
        foreach (var action in LeaderActions(world))
        {
            var state = decisions.State;
            var next = world;
            switch (action.Step)
            {
                case LeaderStep.EndEpoch when world.Epoch < bounds.Epochs:
                    Replace(ref next, state.Ended(state.Epoch));
                    Add(next, "the leader ends the epoch");
                    break;
                case LeaderStep.Appoint:
                    Replace(ref next, state.Appointed(state.Epoch, action.Quorum!));
                    Add(next, "the leader appoints {0}", next.Primary);
                    break;
                case LeaderStep.SetQuorum when world.QuorumChanges < bounds.QuorumChanges:
                    state = state.WithQuorum(state.Epoch, action.Quorum!);
                    Replace(ref next, Keeps(Rule.BothQuorums) ? state : OnlyLast(state));
                    next.QuorumChanges++;
                    Add(next, "the leader sets another quorum for {0}", next.Primary);
                    break;
                case LeaderStep.DropOlderQuorums:
                    Replace(ref next, state.WithOnly(state.Epoch, action.Quorum!));
                    Add(next, "the leader drops the older quorums of {0}", next.Primary);
                    break;
                default:
                    break;
            }
        }
    }

    private static FailoverState OnlyLast(FailoverState state) =>
        state with { Quorums = [state.Quorums[^1]] };

    // All but the line, which is the new primary's WAL up to its own timeline.
    private static void Replace(ref World world, FailoverState state)
    {
        world.Epoch = (byte)state.Epoch;
        world.Phase = (byte)state.Phase;
        world.Primary = (byte)(state.Primary - 1);
        world.Next = Decisions.BitsOf(state.Next);
        world.Quorums = default;
        world.QuorumCount = (byte)state.Quorums.Count;
        for (int i = 0; i < state.Quorums.Count; i++)
        {
            world.Quorums[i] = Decisions.BitsOf(state.Quorums[i]);
        }
    }

    private void Permit(in World world, int i, Decisions decisions)
    {
        ref readonly var server = ref world.Servers[i];
        bool isOld = !Keeps(Rule.ConfirmedLeader) && server.IsPrimary != 0
            && server.Needed != Server.Unset && server.Epoch < world.Epoch;
        bool mayWrite = decisions.MayWrite(i);
        if ((mayWrite || isOld) && server.LatePermit < PermitTicks)
        {
            var next = world;
            next.Servers[i].LatePermit = PermitTicks;
            next.Servers[i].LateEpoch = server.Epoch;
            if (mayWrite && Keeps(Rule.OwnPermits))
            {
                next.PermitsEnd = PermitTicks;
            }

            Add(next, "{0} asks for a permit; it is on its way", i);
        }

        if (server.LatePermit > 0 && server.IsPrimary != 0
            && (server.LateEpoch >= server.Epoch || !Keeps(Rule.NoOldPermit)))
        {
            var next = world;
            next.Servers[i].Permit = Keeps(Rule.CountedFromAsking)
                ? server.LatePermit
                : (byte)PermitTicks;
            next.Servers[i].LatePermit = next.Servers[i].LateEpoch = 0;
            Add(next, "{0} receives the permit", i);
        }
    }

    private void Commit(in World world, int i)
    {
        ref readonly var server = ref world.Servers[i];

        // No look at the permit: a process can freeze between its first look and the record.
        if (server.IsPrimary != 0 && world.Commits < bounds.Commits && HasRoom(server))
        {
            var next = world;
            ref var writer = ref next.Servers[i];
            writer.Wal.Append(writer.Wal.Timeline);
            writer.Commit = writer.Wal.Length;
            writer.Confirmed = writer.IsReplicated = 0;
            writer.ReleaseCommit();
            next.Commits++;
            Add(next, "{0} writes a commit record", i);
        }

        if (server.Commit > 0 && (server.Permit > 0 || !Keeps(Rule.SecondLook))
            && (server.IsReplicated != 0 || !Keeps(Rule.StandbyPositions)))
        {
            var next = world;
            ref var writer = ref next.Servers[i];
            next.Answers[next.Answered++] = new Answer(
                server.Commit, server.Wal.Records[server.Commit - 1]);
            writer.Commit = writer.Confirmed = writer.IsReplicated = 0;
            Add(next, "{0} tells the client that it is committed", i);
        }
    }

    private bool HasRoom(in Server server) => server.Wal.Length < bounds.Wal;

    private void Replicate(in World world, int i)
    {
        ref readonly var server = ref world.Servers[i];
        if (server.IsPrimary != 0 || server.Upstream == World.Nobody
            || world.IsLost(server.Upstream))
        {
            return;
        }

        int from = server.Upstream;
        ref readonly var source = ref world.Servers[from];
        if (server.IsConnected == 0 && server.Epoch != source.Epoch && Keeps(Rule.SameEpoch))
        {
            return;
        }

        var next = world;
        if (server.Wal.CommonNumbersWith(source.Wal) < server.Wal.Length)
        {
            next.Confirm(i, from);
            Add(next, "{0} has diverged, and tells {1} its position", i, from);
        }
        else if (server.Wal.Length < source.Wal.Length)
        {
            next.Servers[i].IsConnected = 1;
            next.Servers[i].Wal.Append(source.Wal.Records[server.Wal.Length]);
            next.Confirm(i, from);
            Add(
                next, "{0} receives a record from {1} and confirms it", i, from,
                server.Wal.CommonWith(source.Wal) < server.Wal.Length
                    ? StepKind.MixesHistories
                    : StepKind.Normal);
        }
    }

    private void Decide(in World world, int i, Decisions decisions)
    {
        var step = decisions.MemberStep(i);
        var next = world;
        switch (step)
        {
            case MemberStep.Report:
                Report(ref next, i, decisions.ReportOf(i));
                Add(next, "{0} promises to leave the old epoch, and reports", i);
                break;
            case MemberStep.Promote when HasRoom(world.Servers[i]):
                next.Promote(i);
                next.Servers[i].Epoch = world.Epoch;
                Add(next, "{0} promotes itself", i);
                break;
            case MemberStep.Register
                when world.QuorumCount < World.MostQuorums && decisions.MayRegister():
                Register(ref next, i, decisions.State);
                Add(next, "{0} registers its timeline", i);
                break;
            case MemberStep.ApplyQuorum:
                next.Servers[i].Standbys = world.LastQuorum.Standbys;
                next.Servers[i].Needed = world.LastQuorum.Needed;
                next.Servers[i].ReleaseCommit();
                Add(next, "{0} changes synchronous_standby_names", i);
                break;
            case MemberStep.Follow or MemberStep.Rewind or MemberStep.Clone:
                Join(ref next, i, step);
                Add(next, $"{{0}} joins {{1}} ({step})", i, world.Primary);
                break;
            default:
                break;
        }

        if (world.Servers[i].Wal.Length < world.Servers[world.Primary].Wal.Length
            && step != MemberStep.Clone && decisions.StepWithoutWal(i) == MemberStep.Clone)
        {
            next = world;
            Join(ref next, i, MemberStep.Clone);
            Add(next, "{0} is too far behind, and copies {1}", i, world.Primary, StepKind.Fault);
        }
    }

    private void Report(ref World world, int i, byte report)
    {
        ref var server = ref world.Servers[i];
        if (Keeps(server.IsPrimary != 0 ? Rule.PrimaryPromise : Rule.StandbyPromise))
        {
            server.StopWriting();
            world.Follow(i, World.Nobody);
            server.Epoch = world.Epoch;
        }

        server.ReportEpoch = world.Epoch;
        server.Report = report;
    }

    private void Register(ref World world, int i, FailoverState state)
    {
        state = state.Registered(state.Epoch, state.History);
        Replace(ref world, Keeps(Rule.QuorumOfLastPrimary) ? state : OnlyLast(state));
        ref var server = ref world.Servers[i];
        server.StopWriting();
        server.Epoch = world.Epoch;
        server.Standbys = world.LastQuorum.Standbys;
        server.Needed = world.LastQuorum.Needed;
        world.Line = default;
        for (int p = 0; world.Line.Length == 0 || world.Line.Timeline != server.Wal.Timeline; p++)
        {
            world.Line.Append(server.Wal.Records[p]);
        }
    }

    // pg_rewind finds nothing to do where the numbers of the timelines are the same.
    private static void Join(ref World world, int i, MemberStep step)
    {
        var own = world.Servers[i].Wal;
        var source = world.Servers[world.Primary].Wal;
        world.StartAsStandby(i);
        world.Follow(i, world.Primary);
        world.Servers[i].Epoch = world.Epoch;
        if (step == MemberStep.Clone
            || (step == MemberStep.Rewind && own.CommonNumbersWith(source) < own.Length))
        {
            world.Servers[i].Wal = source;
        }
    }

    private void Fail(in World world, int i)
    {
        ref readonly var server = ref world.Servers[i];
        if (world.Restarts < bounds.Restarts)
        {
            var next = world;
            next.Restarts++;
            next.StartAsStandby(i);
            next.Servers[i].LatePermit = next.Servers[i].LateEpoch = 0;
            if (!Keeps(Rule.PromiseOnDisk) && world.Phase == (byte)EpochPhase.Vacant
                && world.Primary != i)
            {
                next.Follow(i, world.Primary);
                next.Servers[i].Epoch = (byte)(world.Epoch - 1);
            }

            Add(next, "{0} crashes and starts as a standby", i, kind: StepKind.Fault);
        }

        if (server.IsPrimary == 0 && world.PromotionsByHand < bounds.PromotionsByHand
            && HasRoom(server))
        {
            var next = world;
            next.PromotionsByHand++;
            next.Promote(i);
            Add(next, "somebody promotes {0} by hand", i, kind: StepKind.Fault);
        }

        if (BitOperations.PopCount(world.Lost) < bounds.Losses)
        {
            var next = world;
            next.Lost |= (byte)(1 << i);
            next.StartAsStandby(i);
            next.Servers[i].LatePermit = next.Servers[i].LateEpoch = 0;
            Add(next, "{0} is lost for good", i, kind: StepKind.Fault);
        }
    }
}

// Tries every order of events within some bounds, breadth first, so that the first broken promise
// is found by one of the shortest ways to it.
//
// Situations that differ only in the servers' names, or in the timelines', are one. Of each only a
// hash of 128 bits is remembered: two in a billion runs would be taken for the same.
//
// Threading: one thread. Failure: none; what is broken is the result.
using System.Globalization;
using System.IO.Hashing;
using System.Runtime.InteropServices;
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover;

/// <summary>What came of a search.</summary>
/// <param name="Broken">The promise; null = all were kept.</param>
/// <param name="Way">What happened before.</param>
/// <param name="Situations">How many were tried.</param>
internal sealed record Finding(string? Broken, IReadOnlyList<string> Way, int Situations)
{
    public override string ToString() => string.Create(
        CultureInfo.InvariantCulture,
        $"{Broken ?? "nothing broken"} in {Situations} situations\n{string.Join('\n', Way)}");
}

internal sealed class Search(Bounds bounds, Rule without = Rule.None)
{
    private static readonly byte[][] Orders =
        [[0, 1, 2], [1, 0, 2], [0, 2, 1], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

    private readonly Steps _steps = new(bounds, without);
    private readonly Dictionary<UInt128, int> _known = [];
    private readonly List<World> _worlds = [];
    private readonly List<int> _parents = [];

    public Finding Run()
    {
        Add(Normal(World.Begin(bounds.Last)), -1);
        for (int i = 0; i < _worlds.Count; i++)
        {
            foreach (var step in _steps.After(_worlds[i]))
            {
                var world = Normal(step.World);
                bool isNew = Add(world, i);
                string? broken = step.Kind == StepKind.MixesHistories
                    ? "a standby follows a history that is not its own"
                    : isNew ? BrokenIn(world) : null;
                if (broken is not null)
                {
                    return new Finding(broken, [.. WayTo(i), step.ToString()], _worlds.Count);
                }
            }
        }

        return new Finding(null, [], _worlds.Count);
    }

    /// <summary>After a search in which nothing was broken: the shortest way into a situation from
    /// which nothing leads to a primary that writes, although nothing fails any more. Where only a
    /// lost server, or one that is never promoted, may have the last commits, none is wanted.
    /// </summary>
    public Finding FindStuck()
    {
        var followers = Enumerable.Range(0, _worlds.Count).Select(_ => new List<int>()).ToArray();
        var open = new Queue<int>();
        bool[] isGood = new bool[_worlds.Count];
        for (int i = 0; i < _worlds.Count; i++)
        {
            foreach (var step in _steps.After(_worlds[i]).Where(s => s.Kind != StepKind.Fault))
            {
                followers[_known[HashOf(Normal(step.World))]].Add(i);
            }

            if (IsWritten(_worlds[i]))
            {
                isGood[i] = true;
                open.Enqueue(i);
            }
        }

        while (open.TryDequeue(out int reached))
        {
            foreach (int i in followers[reached].Where(i => !isGood[i]))
            {
                isGood[i] = true;
                open.Enqueue(i);
            }
        }

        int stuck = Enumerable.Range(0, _worlds.Count).FirstOrDefault(
            i => !isGood[i] && HasRoom(_worlds[i]) && IsCovered(_worlds[i]), -1);
        return stuck < 0
            ? new Finding(null, [], _worlds.Count)
            : new Finding("no way leads to a primary that writes", [.. WayTo(stuck)], stuck);
    }

    public static UInt128 HashOf(in World world) => XxHash128.HashToUInt128(BytesOf(world));

    // The bounds end some ways.
    private bool HasRoom(World world) => world.Epoch < bounds.Epochs
        && Enumerable.Range(0, World.Size).All(i => world.Servers[i].Wal.Length < bounds.Wal);

    private bool IsCovered(World world) => new Decisions(world, without, bounds).State.IsCoveredBy(
        [
            .. Enumerable.Range(0, World.Size)
                .Where(i => !world.IsLost(i) && world.Servers[i].Part == Part.Candidate)
                .Select(i => i + 1),
        ]);

    private static bool IsWritten(in World world)
    {
        var primary = world.Servers[world.Primary];
        int complete = 0;
        for (int i = 0; i < World.Size; i++)
        {
            complete += (primary.Standbys >> i & 1) != 0 && !world.IsLost(i)
                && world.Servers[i].Upstream == world.Primary
                && world.Servers[i].Wal.Length == primary.Wal.Length ? 1 : 0;
        }

        return world.Phase == (byte)EpochPhase.Running && primary.Permit > 0
            && complete >= primary.Needed;
    }

    private string? BrokenIn(in World world)
    {
        int writers = 0;
        for (int i = 0; i < World.Size; i++)
        {
            writers += CanAnswer(world.Servers[i]) ? 1 : 0;
        }

        if (writers > 1)
        {
            return "two servers answer commits at the same moment";
        }

        var wal = world.Servers[world.Primary].Wal;
        bool isComplete = world.Phase == (byte)EpochPhase.Running && bounds.Mode != SyncMode.Async;
        for (int i = 0; i < world.Answered && isComplete; i++)
        {
            var (position, timeline) = world.Answers[i];
            if (wal.Length < position || wal.Records[position - 1] != timeline)
            {
                return "a commit that a client was told of is lost";
            }
        }

        return null;
    }

    private bool CanAnswer(in Server server) => server.IsPrimary != 0
        && (without == Rule.SecondLook
            ? server.Commit > 0 && server.IsReplicated != 0
            : server.Permit > 0);

    private bool Add(in World world, int parent)
    {
        if (!_known.TryAdd(HashOf(world), _worlds.Count))
        {
            return false;
        }

        _worlds.Add(world);
        _parents.Add(parent);
        return true;
    }

    private static ReadOnlySpan<byte> BytesOf(in World world) =>
        MemoryMarshal.AsBytes(MemoryMarshal.CreateReadOnlySpan(in world, 1));

    // The names change on the way, so each step is found again by where it leads.
    private IEnumerable<string> WayTo(int index)
    {
        var way = new Stack<int>();
        for (int i = index; i > 0; i = _parents[i])
        {
            way.Push(i);
        }

        var now = World.Begin(bounds.Last);
        foreach (int i in way)
        {
            var step = _steps.After(now).First(
                s => BytesOf(Normal(s.World)).SequenceEqual(BytesOf(_worlds[i])));
            now = step.World;
            yield return step.ToString();
        }
    }

    // One situation for all that are the same: servers sorted by what they are, and where that
    // leaves a choice, the smallest.
    private World Normal(World world)
    {
        Forget(ref world);
        var best = default(World);
        bool isFound = false;
        Span<long> keys = stackalloc long[World.Size];
        foreach (byte[] order in Orders)
        {
            for (int i = 0; i < World.Size; i++)
            {
                keys[order[i]] = KeyOf(world, i);
            }

            if (keys[0] > keys[1] || keys[1] > keys[2])
            {
                continue;
            }

            var renamed = Renamed(world, order);
            if (!isFound || BytesOf(renamed).SequenceCompareTo(BytesOf(best)) < 0)
            {
                best = renamed;
            }

            isFound = true;
        }

        return best;
    }

    private static long KeyOf(in World world, int i)
    {
        ref readonly var server = ref world.Servers[i];
        long key = server.IsPrimary;
        foreach (byte part in (ReadOnlySpan<byte>)
            [
                server.Wal.Length, server.Epoch, server.Permit, server.LatePermit, server.Commit,
                server.Report,
            ])
        {
            key = (key * 8) + part;
        }

        return (key * 2) + (world.Primary == i ? 1 : 0);
    }

    // What can no longer matter.
    private void Forget(ref World world)
    {
        for (int i = 0; i < World.Size; i++)
        {
            ref var server = ref world.Servers[i];
            bool isPast = server.ReportEpoch != world.Epoch
                || world.Phase != (byte)EpochPhase.Vacant;
            if (without != Rule.ReportsOfThisEpoch && isPast)
            {
                server.ReportEpoch = server.Report = 0;
            }

            if (without != Rule.NoOldPermit && server.LateEpoch < server.Epoch)
            {
                server.LatePermit = server.LateEpoch = 0;
            }
        }
    }

    // Server i is called order[i], and timelines are numbered as they appear.
    private static World Renamed(in World world, byte[] order)
    {
        var renamed = world;
        renamed.Primary = order[world.Primary];
        renamed.Next = Renamed(world.Next, order);
        renamed.Lost = Renamed(world.Lost, order);
        for (int i = 0; i < world.QuorumCount; i++)
        {
            renamed.Quorums[i] = Renamed(world.Quorums[i], order);
        }

        Span<WorldQuorum> older = renamed.Quorums;
        older[..(world.QuorumCount - 1)].Sort((a, b) => CodeOf(a).CompareTo(CodeOf(b)));
        for (int i = 0; i < World.Size; i++)
        {
            ref var server = ref renamed.Servers[order[i]];
            server = world.Servers[i];
            server.Upstream = server.Upstream == World.Nobody
                ? World.Nobody
                : order[server.Upstream];
            server.Confirmed = Renamed(server.Confirmed, order);
            server.Standbys = Renamed(server.Standbys, order);
        }

        Renumber(ref renamed);
        return renamed;
    }

    private static int CodeOf(WorldQuorum quorum) =>
        (quorum.Primary * 64) + (quorum.Standbys * 8) + quorum.Needed;

    private static WorldQuorum Renamed(WorldQuorum quorum, byte[] order) =>
        quorum.Primary == World.Nobody
            ? quorum
            : quorum with
            {
                Primary = order[quorum.Primary],
                Standbys = Renamed(quorum.Standbys, order),
            };

    private static byte Renamed(byte servers, byte[] order)
    {
        int renamed = 0;
        for (int i = 0; i < World.Size; i++)
        {
            renamed |= (servers >> i & 1) << order[i];
        }

        return (byte)renamed;
    }

    private static void Renumber(ref World world)
    {
        Span<byte> names = stackalloc byte[32];
        names.Clear();
        byte next = 0;
        Renumber(ref world.Line, names, ref next);
        for (int i = 0; i < World.Size; i++)
        {
            Renumber(ref world.Servers[i].Wal, names, ref next);
        }

        for (int i = 0; i < world.Answered; i++)
        {
            var answer = world.Answers[i];
            world.Answers[i] = answer with { Timeline = NameOf(answer.Timeline, names, ref next) };
        }

        world.Timelines = next;
    }

    private static void Renumber(ref Wal wal, Span<byte> names, ref byte next)
    {
        for (int i = 0; i < wal.Length; i++)
        {
            wal.Records[i] = NameOf(wal.Records[i], names, ref next);
        }
    }

    private static byte NameOf(byte timeline, Span<byte> names, ref byte next)
    {
        if (names[timeline] == 0)
        {
            names[timeline] = ++next;
        }

        return names[timeline];
    }
}

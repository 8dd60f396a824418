// Containers that go by Decision, among which volumes are lost, hosts restart, the wanted number
// and the major version change, and questions get no answer. Each question is a step of its own,
// and a running host gets a new roster late. A roster names the former hosts whose volumes exist,
// as the chart's does.
// Threading: one test. Failure: Violation says what has happened, and the seed repeats it.
using PgRaft.Cli.Services;

namespace PgRaft.Cli.Tests;

/// <summary>A part of the proof that is withheld, to show that the search finds its lack.</summary>
public enum Withheld
{
    Nothing,
    SecondRound,
    FormerHosts,
    SameRoster,
    SilentHosts,
}

internal sealed class ContainerSimulation
{
    private readonly Random _random;
    private readonly Withheld _withheld;
    private readonly int _lostPercent;
    private readonly Box[] _boxes;
    private readonly List<Group> _clusters = [];
    private Roster _roster = null!;
    private int _spells;
    private bool _isCalm;

    public ContainerSimulation(int seed, Withheld withheld)
    {
        (_random, _withheld) = (new(seed), withheld);
        _boxes = [.. Enumerable.Range(0, _random.Next(2, 6)).Select(n => new Box($"db{n}"))];
        _lostPercent = _random.Next(50);
        Scale(_random.Next(1, _boxes.Length + 1));
    }

    public string? Violation { get; private set; }

    public HashSet<Deed> Deeds { get; } = [];

    private IEnumerable<Box> Wanted => _boxes.Take(_roster.Members.Length);

    public void Run(int steps)
    {
        var (faults, slowness) = (_random.Next(10, 60), _random.Next(1, 6));
        if (_random.Next(4) > 0)
        {
            CalmDown(rounds: 20);
            _isCalm = false;
        }

        for (int step = 0; step < steps && Violation is null; step++)
        {
            // The first host is slow: much can happen between two of its questions.
            var box = _boxes[_random.Next(_random.Next(slowness) == 0 ? 0 : 1, _boxes.Length)];
            if (_random.Next(100) < faults)
            {
                Disturb(box);
            }
            else if (box.IsUp)
            {
                // The others stall meanwhile.
                Enumerable.Repeat(box, _random.Next(1, 20)).ToList().ForEach(Step);
            }
        }
    }

    /// <summary>Without further faults, a cluster that has its majority becomes the wanted one.
    /// </summary>
    public void Settle()
    {
        CalmDown(rounds: 0);
        if (_clusters.Find(group => PrimaryOf(group) is not null) is not { } cluster)
        {
            return;
        }

        CalmDown(rounds: 100);
        if (!cluster.Seats.Values.Order().SequenceEqual(Wanted.Select(box => box.Host))
            || cluster.Seats.Keys.Any(id => Holder(cluster, id) is null))
        {
            Violation ??= $"the members stay {string.Join(' ', cluster.Seats)}";
        }
    }

    private void CalmDown(int rounds)
    {
        _isCalm = true;
        Wanted.ToList().ForEach(Start);
        for (int round = 0; round < rounds; round++)
        {
            Wanted.ToList().ForEach(Step);
        }
    }

    private void Disturb(Box box)
    {
        switch (_random.Next(7))
        {
            case 0:
                Scale(_random.Next(1, _boxes.Length + 1));
                break;
            case 1 or 2:
                (box.Contents, box.Cluster, box.IsUp) = (Contents.Empty, null, false);
                box.HasVolume = Wanted.Contains(box);
                goto default;
            case 3:
                box.IsUp = false;
                break;
            case 4:
                box.Roster = _roster;
                break;
            case 5 when box is { IsUp: true, Contents: Contents.Member, Cluster: { } cluster }
                && PrimaryOf(cluster) is var primary && (primary ?? box) == box:
                // An administrator upgrades the primary. Without one, this is a recovery, or the
                // way back if the member has an earlier version.
                cluster.Major = box.Major += primary is null ? 0 : 1;
                cluster.Seats.Clear();
                cluster.Seats[box.NodeId] = box.Host;
                break;
            default:
                Wanted.Where(other => other == box).ToList().ForEach(Start);
                break;
        }
    }

    private void Scale(int count)
    {
        var former = _boxes.Skip(count).Where(box => box.HasVolume)
            .Where(_ => _withheld != Withheld.FormerHosts).Select(box => box.Host);
        _roster = new(
            [.. _boxes.Take(count).Select(box => new Endpoint(box.Host, 5432))], [], [],
            ["db*", .. former]);
        Array.ForEach(_boxes[count..], box => box.IsUp = false);
        Wanted.Where(box => !box.IsUp).ToList().ForEach(Start);
    }

    private void Start(Box box)
    {
        (box.IsUp, box.HasVolume, box.Roster, box.Spell) = (true, true, _roster, $"{++_spells}");
        (box.Asking, box.Earlier, box.Latest, box.Next) = (null, [], [], null);
    }

    // This and the next function run many millions of times, so they allocate nothing.
    private Box? Holder(Group cluster, int id)
    {
        foreach (var box in _boxes)
        {
            if (box.IsUp && box.Cluster == cluster && box.NodeId == id
                && box.Host == cluster.Seats[id])
            {
                return box;
            }
        }

        return null;
    }

    private Box? PrimaryOf(Group cluster)
    {
        Box? first = null;
        int up = 0;
        for (int seat = 0; seat < cluster.Seats.Count; seat++)
        {
            if (Holder(cluster, cluster.Seats.GetKeyAtIndex(seat)) is { } box)
            {
                first ??= box;
                up++;
            }
        }

        return up > cluster.Seats.Count / 2 ? first : null;
    }

    private bool IsLost() => !_isCalm && _random.Next(100) < _lostPercent;

    private Sight? Look(Box box, out Group? cluster)
    {
        var contact = _boxes.Where(other => other is { IsUp: true, Contents: Contents.Member }
                && box.Roster.Members.Any(member => member.Host == other.Host) && !IsLost())
            .OrderBy(other => PrimaryOf(other.Cluster!) is null).FirstOrDefault();
        var found = cluster = contact?.Cluster;
        return found is null ? null : new(
            contact!.Host,
            PrimaryOf(found) is null ? null :
            [
                .. found.Seats.Select(s => new Seat(s.Key, s.Value, Holder(found, s.Key) is null)),
            ])
        {
            IsOwnDatabase = box.Major == found.Major,
            IsSuccessor = box.Major != found.Major,
        };
    }

    private void Step(Box box)
    {
        if (box.Next is { } next)
        {
            box.Next = null;
            next();
        }
        else if (box.Asking is null)
        {
            (box.Earlier, box.Latest) = (box.Latest, []);
            box.HasFoundNone = Look(box, out _) is null;
            box.Asking = box == _boxes[0] ? [.. box.Roster.Holders.Skip(1)] : [];
        }
        else if (box.Asking is [_, ..] hosts)
        {
            string host = hosts[_random.Next(hosts.Count)];
            hosts.Remove(host);
            Ask(box, _boxes.Single(other => other.Host == host));
        }
        else
        {
            box.Asking = null;
            Decide(box);
        }
    }

    private void Ask(Box box, Box other)
    {
        string roster = (_withheld == Withheld.SameRoster ? box : other).Roster?.Digest ?? "";
        if (other.IsUp && !IsLost())
        {
            box.Latest.Add(
                new(other.Host, other.Contents == Contents.Empty ? other.Spell : null, roster));
        }
        else if (_withheld == Withheld.SilentHosts)
        {
            box.Latest.Add(new(other.Host, "silent", box.Roster.Digest));
        }
    }

    private void Decide(Box box)
    {
        // A look that has found nothing may be long ago.
        var sight = Look(box, out var cluster);
        var decision = Decision.Of(new(box.Host, box.Roster, box.Contents)
        {
            Own = new(box.NodeId, box.Host, false),
            Cluster = box.HasFoundNone ? null : sight,
            IsPrimary = cluster is not null && PrimaryOf(cluster) == box,
            Earlier = _withheld == Withheld.SecondRound ? box.Latest : box.Earlier,
            Latest = box.Latest,
        });
        Deeds.Add(decision.Deed);
        box.Next = decision.Deed switch
        {
            Deed.Begin => () => Begin(box),
            Deed.Join or Deed.JoinAgain or Deed.Follow => () => Copy(box, cluster!),
            Deed.Continue => () => Add(box),
            _ => null,
        };
        if (decision.Deed == Deed.Remove)
        {
            Remove(cluster!, decision.NodeId);
        }
    }

    private void Begin(Box box)
    {
        if (_boxes.FirstOrDefault(other => other != box && other.Cluster is not null) is { } holder)
        {
            Violation = $"a second cluster begins while {holder.Host} has data";
        }

        // The container may end between initdb and "pgraft init".
        box.Contents = IsLost() ? Contents.Unclaimed : Contents.Member;
        if (box.Contents == Contents.Member)
        {
            box.Major = 0;
            _clusters.Add(box.Cluster = new() { Seats = { [box.NodeId = 1] = box.Host } });
        }
    }

    private void Copy(Box box, Group cluster)
    {
        box.Spell = $"{++_spells}";

        // A recovery on this host may have made it a member since the decision. The join checks
        // that under its lock (Join.IsMember), and leaves a member as it is.
        bool isMember = box.Cluster == cluster && box.Major == cluster.Major
            && cluster.Seats.GetValueOrDefault(box.NodeId) == box.Host;
        if (!isMember && PrimaryOf(cluster) is not null)
        {
            (box.Contents, box.Cluster, box.NodeId) = (Contents.Unfinished, cluster, 0);
        }
    }

    private void Add(Box box)
    {
        if (PrimaryOf(box.Cluster!) is not null && box.Cluster!.Seats is var seats)
        {
            Violation ??= seats.ContainsValue(box.Host) ? $"{box.Host} gets a second vote" : null;
            seats[box.NodeId = seats.Keys.Max() + 1] = box.Host;
            (box.Contents, box.Major) = (Contents.Member, box.Cluster.Major);
        }
    }

    private void Remove(Group cluster, int id)
    {
        Violation ??= Holder(cluster, id) is { } box ? $"{box.Host} is removed, and runs" : null;
        cluster.Seats.Remove(id);
    }

    private sealed class Group
    {
        public SortedList<int, string> Seats { get; } = [];

        public int Major { get; set; }
    }

    private sealed class Box(string host)
    {
        public string Host => host;

        public bool IsUp { get; set; }

        public bool HasVolume { get; set; }

        public bool HasFoundNone { get; set; }

        public Contents Contents { get; set; }

        public Group? Cluster { get; set; }

        public int NodeId { get; set; }

        public int Major { get; set; }

        public Roster Roster { get; set; } = null!;

        public string Spell { get; set; } = "";

        public List<string>? Asking { get; set; }

        public List<Statement> Earlier { get; set; } = [];

        public List<Statement> Latest { get; set; } = [];

        public Action? Next { get; set; }
    }
}

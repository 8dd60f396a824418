// Which host has had which node id. A host that joins again gets its own, and a new host gets one
// that none has had, so that the history can be read, and no host is mistaken for another.
//
// The list is one of the cluster's records, so it outlasts a generation. A line has a node id and
// the address of its server, or the Raft address of a witness; "-" if that is not known.
// Threading: one thread; hosts that join at once meet in the compare-and-set. Failure:
// CommandException.
using PgRaft.Core;

namespace PgRaft.Cli.Client;

internal sealed class NodeIds(string text)
{
    private const string Name = "node_ids";

    // Beyond this length the lowest ids are forgotten. They are still not given out again.
    private const int MostLength = 16 * 1024;

    private readonly SortedDictionary<int, Endpoint?> _hosts = Parse(text);

    /// <summary>Notes the present nodes. This comes before a removal, because release 1.3 and SQL
    /// add nodes without this list, and members move.</summary>
    /// <param name="member">A session on a member.</param>
    /// <param name="former">Servers that a recovery has just left behind.</param>
    public static void Remember(Session member, Dictionary<int, Endpoint>? former = null) =>
        Change(member, (ids, present) =>
        {
            foreach (var (id, server) in (former ?? []).Where(s => !present.Contains(s.Key)))
            {
                ids._hosts[id] = server;
            }

            return 0;
        });

    /// <summary>Returns the node id of a host that is about to join, or null if the cluster has no
    /// records yet.</summary>
    public static int? Reserve(Session member, Endpoint host, Func<int, bool> tryLock) =>
        Change(member, (ids, present) => ids.Assign(host, present, tryLock));

    /// <summary>A host with one node is recognized also on another port, unless that node is
    /// joining now, and holds the lock of its id.</summary>
    public int Assign(Endpoint host, int[] present, Func<int, bool> tryLock)
    {
        var own = _hosts.Where(h => h.Value?.Host == host.Host).ToArray();
        int next = _hosts.Keys.Concat(present).Max() + 1;
        int id = own.Where(h => h.Value == host
                || (own.Length == 1 && !present.Contains(h.Key) && tryLock(h.Key)))
            .Select(h => h.Key).Reverse()
            .Concat(next <= Limits.MaxNodeId
                ? [next]
                : Enumerable.Range(Limits.MinNodeId, Limits.MaxNodeId).Except(_hosts.Keys))
            .First(free => !present.Contains(free));
        _hosts[id] = host;
        return id;
    }

    public override string ToString()
    {
        string all = string.Concat(_hosts.Select(
            h => $"{h.Key} {(h.Value is { } at ? $"{at.Host}:{at.Port}" : "-")}\n"));
        return all.Length <= MostLength
            ? all
            : all[(all.IndexOf('\n', all.Length - MostLength) + 1)..];
    }

    private static SortedDictionary<int, Endpoint?> Parse(string text)
    {
        var hosts = new SortedDictionary<int, Endpoint?>();
        foreach (string[] words in text.Split('\n').Select(line => line.Split(' ')))
        {
            if (ushort.TryParse(words[0], out ushort id) && id >= Limits.MinNodeId)
            {
                hosts[id] = Endpoint.OfMember(words[^1]);
            }
        }

        return hosts;
    }

    private static int? Change(Session member, Func<NodeIds, int[], int> change)
    {
        // A further turn is needed only if another host has succeeded meanwhile.
        while (Records.Of(member) is { } records)
        {
            var before = records.Find(Name);
            var ids = new NodeIds(before?.Value ?? "");
            var present = member.ReadNodes().ToDictionary(
                node => node.NodeId,
                node => node is { Role: "witness", Host: not null }
                    ? Endpoint.OfMember($"{node.Host}:{node.RaftPort}")
                    : node.Server);
            foreach (var (id, address) in present)
            {
                ids._hosts[id] = address ?? ids._hosts.GetValueOrDefault(id);
            }

            int result = change(ids, [.. present.Keys]);
            if ($"{ids}" == before?.Value
                || records.Set(Name, before?.Revision ?? 0, $"{ids}") is not null)
            {
                return result;
            }
        }

        return null;
    }
}

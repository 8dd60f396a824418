// What is to be said of a node's settings in the light of what it has measured and heard. Rules
// that need nothing but settings are in the shim (guc_findings.c): they hold without a worker.
// FindingReport puts both together.
//
// Every threshold has its reason beside it. What was not measured gives a row without a value,
// never a finding.
// Threading: pure. Failure: none.
using System.Globalization;

using PgRaft.Consensus;
using PgRaft.Core;

namespace PgRaft.Server.Requests;

/// <summary>One row of pgraft.settings_check.</summary>
/// <param name="Subject">A setting, or what was looked at.</param>
/// <param name="Value">What was found; null = not measured, or that of the setting.</param>
/// <param name="Severity">notice, warning or critical; null = nothing to say.</param>
/// <param name="Text">What is the matter.</param>
/// <param name="Advice">What to do.</param>
/// <param name="Code">It is needed if the subject varies, or has several findings.</param>
internal sealed record Finding(
    string Subject,
    string? Value,
    string? Severity = null,
    string? Text = null,
    string? Advice = null,
    string? Code = null)
{
    /// <summary>What scripts go by (codes.md); null = there is no finding.</summary>
    public string? ShownCode => Severity is null ? null : Code ?? Subject.Replace(' ', '_');
}

internal static class Findings
{
    private const string Notice = "notice";
    private const string Warning = "warning";
    private const string Critical = "critical";
    private const string ElectionTimeout = "pgraft.election_timeout";

    // More members answer later and tolerate little more (operations guide).
    private const int MostMembers = 7;

    // Ongaro 2014 §3.9: the broadcast time should be an order of magnitude below the timeout.
    // Under a third, one late answer is as good as none.
    private const int GoodRoundTripsPerTimeout = 10;
    private const int LeastRoundTripsPerTimeout = 3;

    // The guide's least disk does 100 operations a second.
    private const double SlowSyncMs = 10;

    /// <summary>What is to be said of HTTP.</summary>
    /// <param name="trouble">Why it is not served although it should be; null = it is well.</param>
    public static IEnumerable<Finding> Http(string? trouble) => trouble is null
        ? []
        :
        [
            new Finding(
                "pgraft.metrics_enabled", null, Warning, $"HTTP is not served: {trouble}",
                "Correct pgraft.metrics_address or pgraft.metrics_port and reload, or free the "
                + "port: it is tried again every few seconds."),
        ];

    public static IEnumerable<Finding> Of(NodeOptions options, NodeStatus status, NodeFacts facts)
    {
        var others = facts.Peers.Where(p => p.Address.NodeId != options.Self.NodeId).ToArray();
        return
        [
            options.IsReplica ? new Finding("members", null)
                : status.RemovedIndex == 0 ? Members(facts.Peers.Count)
                : Removed(facts.Peers.Count),
            .. others.Select(RoundTrip),
            .. Timeout(options.ElectionTimeoutMs, others),
            Sync(facts.SyncMs, options.ElectionTimeoutMs),
            Versions(facts.Peers),
            .. NoCommonProtocol(others),
            Data(status.Role == NodeRole.Leader, facts, others),
        ];
    }

    private static Finding Members(int count)
    {
        var row = new Finding("members", Number(count));
        return count switch
        {
            0 => row with
            {
                Severity = Notice,
                Code = "no_cluster",
                Text = "this node belongs to no cluster yet",
                Advice = "Create one with pgraft_init(), or add this node on a leader with "
                    + "pgraft_add_node().",
            },
            1 => row with
            {
                Severity = Notice,
                Code = "one_member",
                Text = "one member: no failure is tolerated",
                Advice = "Use 3, 5 or 7 members.",
            },
            > MostMembers => row with
            {
                Severity = Warning,
                Code = "many_members",
                Text = $"more than {MostMembers} members: every commit waits for more of them",
                Advice = "Use 3, 5 or 7 members; add further servers as read replicas, or use "
                    + "several clusters.",
            },
            _ when count % 2 == 0 => row with
            {
                Severity = Warning,
                Code = "even_members",
                Text = $"an even number tolerates no more failures than {Number(count - 1)}",
                Advice = "Add or remove one.",
            },
            _ => row,
        };
    }

    // How many the others are is theirs to judge.
    private static Finding Removed(int count) => new(
        "members", Number(count), Notice, "this node was removed from the cluster",
        "Stop its server, or add it again on the leader with pgraft_add_node().",
        Code: "removed");

    private static Finding RoundTrip(PeerView peer) => new(
        $"round trip to node {Number(peer.Address.NodeId)}",
        peer.RoundTripMs is { } ms ? Milliseconds(ms) : null);

    private static IEnumerable<Finding> Timeout(int timeoutMs, PeerView[] others)
    {
        if (others.MaxBy(p => p.RoundTripMs) is { RoundTripMs: { } roundTripMs } slowest
            && timeoutMs < GoodRoundTripsPerTimeout * roundTripMs)
        {
            yield return TooShort(timeoutMs, roundTripMs, slowest.Address.NodeId);
        }

        if (others.MaxBy(p => p.LatencyMs) is { LatencyMs: { } latencyMs } farthest
            && timeoutMs < GuideMs(latencyMs))
        {
            yield return new Finding(
                ElectionTimeout, null, Warning,
                $"too short for a round trip of {Milliseconds(latencyMs)} to node "
                    + Number(farthest.Address.NodeId),
                $"Set it to {Number(GuideMs(latencyMs))} ms or more on all members.",
                Code: "election_timeout_for_distance");
        }

        var different = others.Where(p => p.ElectionTimeoutMs is { } theirs && theirs != timeoutMs)
            .ToArray();
        if (different.Length > 0)
        {
            yield return new Finding(
                ElectionTimeout, null, Warning,
                "not the same on all members: " + List(
                    different, p => $"{Number(p.ElectionTimeoutMs ?? 0)} ms"),
                "Use the same value on all members; a leader's lease lasts as long as the "
                    + "shortest.",
                Code: "election_timeout_differs");
        }
    }

    private static Finding TooShort(int timeoutMs, double roundTripMs, int nodeId)
    {
        bool isCritical = timeoutMs < LeastRoundTripsPerTimeout * roundTripMs;
        int times = isCritical ? LeastRoundTripsPerTimeout : GoodRoundTripsPerTimeout;
        int wanted = (int)Math.Ceiling(GoodRoundTripsPerTimeout * roundTripMs / 100) * 100;
        return new Finding(
            ElectionTimeout, null, isCritical ? Critical : Warning,
            $"less than {times} times the round trip to node {Number(nodeId)}, "
                + Milliseconds(roundTripMs),
            $"Set it to {Number(wanted)} ms or more on all members, "
                + "or find out what is slow: network, disk or processor.",
            Code: "election_timeout_for_round_trip");
    }

    // The operations guide: LAN, WAN, beyond.
    private static int GuideMs(double latencyMs) =>
        latencyMs < 10 ? 1000 : latencyMs <= 50 ? 2000 : 5000;

    private static Finding Sync(double? meanMs, int timeoutMs)
    {
        var row = new Finding("sync of data_dir", meanMs is { } ms ? Milliseconds(ms) : null);
        if (meanMs > (double)timeoutMs / GoodRoundTripsPerTimeout)
        {
            return row with
            {
                Severity = Critical,
                Code = "sync_too_slow",
                Text = "a flush to disk takes more than a tenth of the election timeout, so writes "
                    + "alone can cause elections",
                Advice = "Move pgraft.data_dir to a faster disk.",
            };
        }

        return meanMs > SlowSyncMs
            ? row with
            {
                Severity = Warning,
                Code = "sync_slow",
                Text = $"slower than {SlowSyncMs} ms: the disk completes fewer than 100 flushes "
                    + "per second",
                Advice = "Every commit waits for a flush to disk on a majority. Move "
                    + "pgraft.data_dir to an SSD or NVMe disk, preferably a separate one.",
            }
            : row;
    }

    private static Finding Versions(IReadOnlyList<PeerView> peers)
    {
        string[] versions = [.. peers.Select(p => p.Version).OfType<string>().Distinct()];
        bool isWhole = versions.Length == 1 && peers.All(p => p.Version is not null);
        string? value = peers.Count == 0 ? null
            : isWhole ? versions[0]
            : List(peers, p => p.Version ?? "not heard");
        return versions.Length > 1
            ? new Finding(
                "versions", value, Warning, "members have different versions of pgraft",
                "Finish the upgrade: the followers first, one after another, the leader last.",
                Code: "versions_differ")
            : new Finding("versions", value);
    }

    private static IEnumerable<Finding> NoCommonProtocol(PeerView[] others) =>
        others.Where(p => p.Protocol == 0).Select(p => new Finding(
            "versions", p.Version, Critical,
            $"node {Number(p.Address.NodeId)} and this node cannot work together",
            "Their versions are too far apart; install one in between, or the same on both.",
            Code: "versions_incompatible"));

    // The leader decides what is written; another node's idea of it has no effect.
    private static Finding Data(bool isLeader, NodeFacts facts, PeerView[] others)
    {
        var row = new Finding("data version", isLeader ? Number(facts.DataVersion) : null);
        if (!isLeader || facts.DataVersion >= DataVersions.Newest)
            return row;
        var behind = others.Where(p => (p.DataVersion ?? 0) < DataVersions.Newest);
        return row with
        {
            Severity = Notice,
            Text = "an older one is still in use: " + List(
                behind, p => p.DataVersion is { } reads ? $"reads {Number(reads)}" : "not heard"),
            Advice = "It rises automatically when all members have been upgraded and heard from.",
        };
    }

    private static string List(IEnumerable<PeerView> peers, Func<PeerView, string> what) =>
        string.Join(", ", peers.Select(p => $"node {Number(p.Address.NodeId)}: {what(p)}"));

    private static string Number(int number) => number.ToString(CultureInfo.InvariantCulture);

    private static string Milliseconds(double ms) =>
        string.Create(CultureInfo.InvariantCulture, $"{ms:0.00} ms");
}

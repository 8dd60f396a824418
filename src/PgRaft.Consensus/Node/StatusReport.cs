// The node's status, put together from the parts that know it.
// Threading: any thread; reads only. Failure: none.
using PgRaft.Consensus.Apply;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Metrics;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Storage;

namespace PgRaft.Consensus.Node;

/// <summary>What the node says of itself.</summary>
internal sealed class StatusReport(
    EngineLog log, SnapshotStore snapshots, Applier applier, ConsensusLoop loop,
    OwnRole role, OwnMembership membership, MemberReport members,
    LeaderContact leader, LeaderClient client, ReplicationContext replication, NodeMeters meters)
{
    /// <summary>As <see cref="IRaftNode.Status"/>.</summary>
    public NodeStatus Get()
    {
        long term = log.Term;
        var view = loop.View;
        int leaderId = role.LeaderOf(term, view);
        bool isMember = membership.RemovedIndex == 0;
        var records = log.Records;
        var live = view.Live;
        return new NodeStatus
        {
            Role = role.In(term, view),
            Term = term,
            LeaderId = leaderId,
            LeaderDeadlineNs = isMember ? view.ContactDeadlineOf(term) : 0,
            LeaderTrouble = client.TroubleWith(leaderId),
            LeaseDeadlineNs = view.Leads(term) ? view.LeaseDeadlineNs : 0,
            CommitIndex = log.CommitIndex,
            AppliedIndex = applier.AppliedIndex,
            LastIndex = records.LastIndex,
            FirstIndex = records.FirstIndex,
            SnapshotIndex = snapshots.Current?.Index ?? 0,
            SnapshotTerm = snapshots.Current?.Term ?? 0,
            SnapshotBytes = snapshots.Current?.TotalBytes ?? 0,
            DiskBytes = records.DiskBytes + (snapshots.Current?.TotalBytes ?? 0),
            KnownCommitIndex = leader.KnownCommitIndex,
            // What it asked as a member says nothing of the majority without it.
            NoQuorumDeadlineNs = isMember ? view.NoQuorumDeadlineNs : 0,
            LiveMembers = live?.NodeIds.Length,
            LiveMembersSinceNs = live?.SinceNs ?? 0,
            Members = members.Members.Count,
            RemovedIndex = membership.RemovedIndex,
            MessagesProcessed = meters.PeerRequests.Value,
            HeartbeatsSent = replication.Heartbeats,
            ElectionsTriggered = log.Elections,
        };
    }
}

// Makes the parts that decide to which cluster this node belongs, and start its engine for it.
// Threading: made before the engine starts. Failure: none.
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Recovery;

namespace PgRaft.Consensus.Node;

/// <summary>The parts for the beginning of a cluster.</summary>
internal sealed class ClusterParts
{
    public ClusterParts(
        NodeSetup setup, NodeStorage storage, MemberParts member, OwnLeadership leadership)
    {
        var (options, life, logger) = (setup.Options, setup.Life, setup.Logger);
        var (log, loop, turn) = (member.Log, member.Loop, member.Turn);
        var (configurations, notices) = (storage.Configurations, storage.Notices);
        Engines = new EngineRunner(
            options, log, loop, member.Engine, member.Active, member.Keeper, member.Others,
            leadership, logger);
        var store = new FoundingStore(
            storage.DataDirectory.Io, storage.DataDirectory.Path, configurations, notices);
        Conflicts = new FoundingConflicts(
            options, log, configurations, store, member.Membership, member.Active, member.Others,
            member.Keeper, member.Engine, turn, life, logger);
        var cluster = new NewCluster(options, log, configurations, loop, life);
        Founding = new Founding(
            options, store, cluster, Engines, loop, turn, life, logger);
        Backups = new Backups(options, setup.StateMachine, log, life.Stopping);
        Restoration = new Restoration(
            options, setup.StateMachine, log, member.Applier, storage.Snapshots, notices, Backups,
            cluster, Engines, turn, life, logger);
        LostMajority = new LostMajorityCheck(
            options, log, configurations, member.Membership, member.Others, member.Peers, loop,
            life);
        Recovery = new LoneRecovery(
            options, log, configurations, cluster, LostMajority, Engines, turn, life, logger);
    }

    public EngineRunner Engines { get; }

    public FoundingConflicts Conflicts { get; }

    public Founding Founding { get; }

    public Backups Backups { get; }

    public Restoration Restoration { get; }

    public LostMajorityCheck LostMajority { get; }

    public LoneRecovery Recovery { get; }
}

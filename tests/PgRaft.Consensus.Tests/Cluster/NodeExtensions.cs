// Short ways to what tests look at inside a node. Threading: no state. Failure: the node's.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;

namespace PgRaft.Consensus.Tests.Cluster;

internal static class NodeExtensions
{
    extension(RaftNode node)
    {
        public EngineLog Log => node.Parts.Member.Log;

        public RaftEngine Engine => node.Parts.Member.Engine.Value;

        public ConsensusLoop Loop => node.Parts.Member.Loop;

        public ConsensusView View => node.Loop.View;

        public ActiveConfiguration Active => node.Parts.Member.Active;

        public MembershipKeeper Membership => node.Parts.Member.Keeper;

        public OtherMembers Others => node.Parts.Member.Others;

        public Greetings Greetings => node.Parts.Member.Greetings;

        /// <summary>The founding it belongs to; 0 = none.</summary>
        public long ClusterIncarnation => node.Parts.Member.Membership.ClusterIncarnation;

        public bool IsDiskStalled => node.Parts.Member.Disk.IsStalled;

        /// <summary>Adds a member without following its progress.</summary>
        public Task AddMemberAsync(MemberAddress member, CancellationToken token) =>
            node.AddMemberAsync(member, null, token);
    }
}

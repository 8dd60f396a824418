// Members that a recovery has left behind, and what snapshots do to acknowledged commits.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class GenerationScenarios
{
    private const int NoticeMs = 1000;

    private static readonly NewerGeneration Newer = new(1, "survivor");

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 30)];

    // Any member may be the one that meets it, and any majority may run afterwards.
    [Theory]
    [MemberData(nameof(Seeds))]
    public void Old_members_neither_commit_nor_replace_data_once_one_has_met_the_new_generation(
        int seed)
    {
        var cluster = new SimulatedCluster(
            seed, size: seed % 4 == 0 ? 5 : 3, (SyncMode)(seed % 3), hasWitness: seed % 5 == 0);
        cluster[cluster.Clock.OneOf(cluster.Ids)].Met = Newer;
        cluster.Run(NoticeMs);
        long commits = cluster.Invariants.Commits;
        var replaced = cluster.Nodes.Select(n => n.Server.Replaced).ToArray();

        for (int round = 0; round < 10; round++)
        {
            foreach (var node in cluster.Nodes)
            {
                node.Side = cluster.Clock.Chance(20) ? 1 : 0;
                (cluster.Clock.Chance(40) ? node.Kill : (Action)node.Start)();
            }

            cluster.Run(cluster.Clock.Between(100, 8000));
        }

        Array.ForEach(cluster.Ids, id => cluster[id].Side = 0);
        cluster.StartAll();
        cluster.Run(20_000);
        Assert.Equal(commits, cluster.Invariants.Commits);
        Assert.Equal(replaced, cluster.Nodes.Select(n => n.Server.Replaced));
        Assert.Equal(Newer.Reason, cluster.Row(1).Note);
        Assert.Equal("left_behind", cluster.Row(1).NoteCode);
    }

    [Fact]
    public void A_primary_that_meets_the_new_generation_does_not_wait_for_its_permit_to_end()
    {
        var cluster = new SimulatedCluster(seed: 1);

        cluster[1].Met = Newer;
        cluster[1].Wake();
        cluster.Run(20);

        Assert.True(cluster[1].Server.Permit.IsClosed);
    }

    [Fact]
    public void Old_members_that_begin_a_generation_of_their_own_write_again()
    {
        var cluster = new SimulatedCluster(seed: 1);
        cluster[2].Met = Newer;
        cluster.Run(NoticeMs);

        cluster.KillAll();
        Array.ForEach(cluster.Ids, id => cluster[id].Generation = Newer.Number);
        cluster.StartAll();

        Assert.True(cluster.WritesWithin(30_000));
    }

    [Fact]
    public void The_last_copy_of_commits_that_a_reverted_standby_has_lost_is_kept()
    {
        var cluster = LoseCommitsOfTheFirstPrimary();

        cluster[1].Start();
        cluster.Run(60_000);

        Assert.Null(cluster[1].Server.Replaced);
        Assert.Equal(LostCommits.Note, cluster.Row(1).Note);
        Assert.Equal("lost_commits", cluster.Row(1).NoteCode);
        Assert.StartsWith(
            "acknowledged commits were lost, which the old primary still has; the primary",
            cluster.State!.Events.Single(e => e.From == 1).Cause, StringComparison.Ordinal);
        Assert.True(cluster.WritesWithin(1000));
    }

    [Fact]
    public void The_first_session_that_reads_the_last_copy_of_lost_commits_is_not_ended()
    {
        var cluster = LoseCommitsOfTheFirstPrimary();
        cluster[1].Start();
        cluster.Until("it keeps its data", () => cluster.Row(1).Note == LostCommits.Note);

        cluster[1].Server.ConnectToRead();
        cluster.Run(10_000);

        Assert.True(cluster[1].Server.HasSessions);
    }

    [Fact]
    public void Commits_whose_loss_an_operator_has_accepted_are_rewound()
    {
        var cluster = new SimulatedCluster(seed: 1);
        cluster.MakeLeader(cluster[2]);
        cluster[3].Server.IsDeaf = true;
        cluster.Run(1000);
        cluster[1].Kill();
        cluster[2].Priority = 0;
        cluster[3].Server.IsDeaf = false;
        cluster.Archive = cluster[3].Server.Wal;
        cluster.Run(10_000);

        cluster.FailOverWithLoss();
        cluster.Until("node 3 takes over", () => cluster.State is { Primary: 3, IsSteady: true });
        cluster[1].Start();
        cluster.Settle();

        Assert.Equal(JoinKind.Rewind, cluster[1].Server.Replaced);
    }

    [Fact]
    public void The_history_says_when_reverted_servers_have_replayed_the_archive()
    {
        var cluster = new SimulatedCluster(seed: 1);
        var snapshots = cluster.Nodes.Select(n => n.Server.TakeSnapshot()).ToArray();
        cluster.Run(10_000);

        cluster.KillAll();
        foreach (var node in cluster.Nodes)
        {
            node.Server.PutBack(snapshots[node.Id - 1], isNoticed: false, isArchived: true);
        }

        cluster.Invariants.OnLossAccepted();
        cluster.StartAll();
        cluster.Settle();

        Assert.EndsWith(
            LostCommits.Replayed, cluster.State!.Events.Last(e => e.From == 1).Cause,
            StringComparison.Ordinal);
    }

    // The witness's vote and the reverted standby are a majority, and nothing tells them.
    private static SimulatedCluster LoseCommitsOfTheFirstPrimary()
    {
        var cluster = new SimulatedCluster(seed: 1, hasWitness: true);
        var snapshot = cluster[2].Server.TakeSnapshot();
        cluster.Run(5000);
        cluster[1].Kill();
        cluster[2].Kill();
        cluster[2].Server.PutBack(snapshot, isNoticed: false);
        cluster.Invariants.OnLossAccepted();
        cluster[2].Start();
        cluster.UntilItWrites();
        return cluster;
    }
}

// The archive is read only for WAL that no member has, and one that hangs holds nothing else up.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class ArchiveScenarios
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_change_of_the_primary_takes_no_longer_while_the_archive_hangs(bool isPlanned)
    {
        long MeasureMs(int seed, bool hangs)
        {
            var cluster = new SimulatedCluster(seed, mode: SyncMode.Strict)
            {
                DoesArchiveHang = hangs,
            };
            long beganMs = cluster.Clock.NowMs;
            if (isPlanned)
            {
                cluster.Order(o => o.SwitchOver(0));
            }
            else
            {
                cluster[1].Kill();
            }

            cluster.Until("it is replaced", () => cluster.State!.Primary != 1);
            cluster.Settle();
            return cluster.Clock.NowMs - beganMs;
        }

        // The times of single runs depend on chance.
        long MedianMs(bool hangs) =>
            Enumerable.Range(1, 21).Select(seed => MeasureMs(seed, hangs)).Order().ElementAt(10);

        Assert.InRange(MedianMs(hangs: true), 0, MedianMs(hangs: false) + 100);
    }

    [Fact]
    public void Standbys_that_wait_for_the_archive_leave_it_for_a_failover()
    {
        var cluster = new SimulatedCluster(seed: 1) { DoesArchiveHang = true };
        cluster.Pause(3_600_000);
        cluster[1].Kill();
        cluster.Until("both wait", () => cluster.Nodes.Count(n => n.Server.WaitsForArchive) == 2);

        cluster.Order(o => o.Pause(0));

        Assert.True(cluster.WritesWithin(8000));
    }

    [Fact]
    public void A_standby_reads_the_archive_only_until_it_reaches_the_primary_again()
    {
        var cluster = new SimulatedCluster(seed: 2);
        cluster[3].Side = 1;
        ulong lsn = cluster[1].Server.Wal.EndLsn;
        cluster.Until("it has archived WAL", () => cluster[3].Server.Wal.EndLsn > lsn);

        (cluster.DoesArchiveHang, cluster[3].Side) = (true, 0);

        cluster.Settle();
    }

    [Fact]
    public void A_standby_gets_from_the_archive_what_the_primary_has_removed()
    {
        var cluster = new SimulatedCluster(seed: 3);
        cluster[3].Kill();
        cluster.Run(20_000);
        cluster[1].Server.OldestLsn = cluster.Archive.EndLsn;

        cluster[3].Start();
        cluster.Settle();

        Assert.Null(cluster[3].Server.Replaced);
    }

    [Fact]
    public void A_rewind_that_commits_wait_for_does_not_wait_for_the_archiver()
    {
        var cluster = new SimulatedCluster(seed: 4, mode: SyncMode.Strict, hasWitness: true);
        (cluster.DoesArchiveHang, cluster[1].Server.Unarchived, cluster[1].Side) = (true, 3, 1);
        cluster.Until("it is replaced", () => cluster.State is { Primary: 2, IsSteady: true });

        cluster[1].Side = 0;

        Assert.True(cluster.WritesWithin(20_000));
        Assert.Equal(JoinKind.Rewind, cluster[1].Server.Replaced);
    }

    [Theory]
    [InlineData(true, false)]
    [InlineData(true, true)]
    [InlineData(false, false)]
    public void Commits_that_only_the_archive_has_are_replayed_unless_it_hangs(
        bool isLossAccepted, bool hangs)
    {
        var cluster = new SimulatedCluster(seed: 5);
        var snapshots = cluster.Nodes.Select(n => n.Server.TakeSnapshot()).ToArray();
        cluster.Run(10_000);
        cluster.KillAll();
        var archived = cluster.Archive;
        cluster.DoesArchiveHang = hangs;
        cluster.Invariants.OnLossAccepted();

        foreach (var node in cluster.Nodes.Skip(isLossAccepted ? 1 : 0))
        {
            node.Server.PutBack(snapshots[node.Id - 1], isNoticed: false, isArchived: true);
            node.Start();
        }

        if (isLossAccepted)
        {
            // The leader that has taken the order does not see the promotion.
            cluster.FailOverWithLoss();
            cluster.Until("one is appointed", () => cluster.State!.Phase == EpochPhase.Promoting);
            cluster.Raft.Depose(1);
        }

        cluster.Settle();
        Assert.Equal(!hangs, cluster.Primary.Server.Wal.Contains(archived));
    }
}

// WAL that cannot be archived fills a disk. Every successor would have the same problem.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class FullArchiveScenarios
{
    private static readonly ArchiveState Failing = new() { IsFailing = true, Failure = "status 7" };
    private static readonly ArchiveState Full = Failing with { IsPiledUp = true, IsPaused = true };

    [Fact]
    public void A_full_disk_causes_a_handover_only_if_the_archive_is_not_its_cause()
    {
        var cluster = new SimulatedCluster(seed: 1);
        var server = cluster[1].Server;
        (server.Archiver, server.IsWalDiskLow) = (Full, true);
        cluster.Run(300_000);
        var status = cluster.Raft.GetStatus();
        Assert.Equal((false, ReasonCodes.ArchiveFull), (status.TakesWrites, status.Code));

        // The room comes a while after the archive has caught up.
        server.Archiver = default;
        cluster.Run(20_000);
        Assert.Equal(1, cluster.State!.Epoch);

        cluster.Until("it has handed over", () => cluster.State!.Primary != 1);
    }

    [Fact]
    public void A_failing_archive_degrades_the_database_and_is_no_note_of_its_server()
    {
        var cluster = new SimulatedCluster(seed: 2);

        cluster[1].Server.Archiver = Failing;
        cluster.Run(5000);

        var status = cluster.Raft.GetStatus();
        Assert.Equal(
            (DatabaseState.Degraded, ReasonCodes.ArchiveFailing), (status.State, status.Code));
        Assert.EndsWith("fails with status 7", status.Reason, StringComparison.Ordinal);
        Assert.Null(cluster.Row(1).Note);
    }

    [Theory]
    [InlineData(2, 3)]
    [InlineData(3, 2)]
    public void A_server_on_which_WAL_has_piled_up_is_the_last_successor(int full, int other)
    {
        var cluster = new SimulatedCluster(seed: 3);
        cluster[full].Server.Archiver = Failing with { IsPiledUp = true };
        cluster.Run(5000);

        cluster.Order(o => o.SwitchOver(0));
        cluster.Until("it has handed over", () => cluster.State!.Primary != 1);

        Assert.Equal(other, cluster.State!.Primary);
    }

    [Fact]
    public void A_rewind_waits_while_it_has_no_room_beside_the_unarchived_WAL()
    {
        var cluster = new SimulatedCluster(seed: 7) { DoesArchiveHang = true };
        var old = cluster[1].Server;
        (old.Unarchived, old.Archiver, cluster[1].Side) = (100, Full, 1);
        cluster.Until("it is replaced", () => cluster.State is { Primary: not 1, IsSteady: true });
        (cluster.Primary.Server.Archiver, cluster[1].Side) = (Full, 0);
        cluster.Run(120_000);
        for (int i = 0; i < 10; i++)
        {
            cluster.Primary.Server.Archiver = default;
            cluster.Order(o => o.SwitchOver(0));
            cluster.Run(20_000);
        }

        Assert.Null(old.Replaced);

        (old.Unarchived, old.Archiver) = (0, default);

        cluster.Until("it is rewound", () => old.Replaced == JoinKind.Rewind);
    }

    [Fact]
    public void Each_gap_is_in_the_history_once_whoever_leads()
    {
        var cluster = new SimulatedCluster(seed: 4);
        foreach (var (leader, lsn) in ((int, ulong)[])[(2, 100), (3, 100), (2, 900)])
        {
            cluster.MakeLeader(cluster[leader]);
            cluster[1].Server.Archiver =
                new() { DroppedLsn = lsn, DroppedUnixMs = cluster.Clock.NowMs };
            cluster.Run(5000);
        }

        Assert.Equal(
            [100UL, 900UL],
            cluster.State!.Events.Where(e => e.Kind == EventKind.Maintenance)
                .Select(e => e.FromLsn));
        Assert.Contains("dropped WAL", cluster.Raft.GetStatus().Reason, StringComparison.Ordinal);
    }

    [Fact]
    public void A_leader_of_the_previous_release_is_told_in_a_note()
    {
        var answer = new DatabaseAnswer { Status = new(DatabaseState.Healthy, "") };

        Assert.StartsWith(
            "its writes are paused", MemberReport.ArchiveNoteFor(answer, Full),
            StringComparison.Ordinal);
    }

    [Fact]
    public void The_status_shows_no_URL_and_no_assigned_value_of_a_commands_output() =>
        Assert.Equal(
            "cannot put ftp://... with key=... today",
            ArchiveState.WithoutSecrets("cannot put ftp://a:secret@b/c with key=secret today"));
}

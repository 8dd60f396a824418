// A switchover whose session ends before it has the answer, as happens on a busy host.
namespace PgRaft.Cli.Tests;

public sealed class LostAnswerTests : ClientTest
{
    // The statement that orders a switchover reads this view afterwards, and now hangs there.
    private const string SlowView = """
        ALTER VIEW pgraft.failover RENAME TO quick;
        CREATE FUNCTION hang() RETURNS boolean LANGUAGE plpgsql AS
            $$ BEGIN WHILE current_query() ~ 'pgraft_switchover' LOOP END LOOP; RETURN true; END $$;
        CREATE VIEW pgraft.failover AS SELECT * FROM pgraft.quick WHERE hang();
        GRANT SELECT ON pgraft.failover TO PUBLIC
        """;

    private const string EndHangingSession = """
        SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
        WHERE pid <> pg_backend_pid() AND state = 'active' AND query ~ 'pgraft_switchover'
        """;

    [Fact]
    [Trait("Category", "slow")]
    public async Task The_outcome_of_a_switchover_is_read_back_or_stays_unknown()
    {
        await StartAsync([]);
        await Sites[0].SqlAsync(SlowView);

        await Sites[0].ExpectAsync(0, "Node 2 is the primary", "switchover", "--to", "2");
        await Sites[1].AwaitHealthyAsync();

        // The earlier switchover to the same node says nothing about this order.
        var again = Sites[1].ExpectAsync(5, "outcome is unknown", "switchover", "--to", "2");
        await Poll.UntilAsync(
            "its session ends", () => Sites[1].SqlAsync(EndHangingSession), count => count != "0");
        await again;

        await Sites[1].ExpectAsync(0, "is the primary now", "before-stop");
    }
}

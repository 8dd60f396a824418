// pgraft recover and pgraft move on real servers.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class RecoverTests : ProgramTest
{
    [Theory]
    [InlineData("sync")]
    [InlineData("strict")]
    public async Task A_standby_continues_alone_and_an_old_member_comes_back_by_one_command(
        string mode)
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, third) = (await JoinAsync(invitation), await JoinAsync(invitation));
        await first.ExpectAsync(0, "", "config", "set", $"mode={mode}");
        await first.AwaitHealthyAsync();
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await Poll.UntilAsync(
            "it has the row", () => third.SqlAsync("SELECT sum(i) FROM t"), sum => sum == "3");
        await third.ExpectAsync(3, "has its majority", "recover");

        await Task.WhenAll(first.CrashAsync(), second.CrashAsync());
        await third.AwaitAsync(4, "run \"pgraft recover\"", "status");
        if (mode == "sync")
        {
            // This is what a command leaves that is killed after its first step.
            await Poll.UntilAsync(
                "it is alone",
                () => third.TrySqlAsync("""
                    SELECT pgraft_recover_cluster(current_setting('pgraft.cluster_id'))
                    FROM pgraft.health WHERE NOT quorum;
                    SELECT 'members: ' || count(*) FROM pgraft.nodes
                    """),
                answer => answer.Contains("members: 1"), TimeSpan.FromSeconds(120));
            await third.AwaitAsync(4, "If \"pgraft recover\" was interrupted", "status");
        }

        await third.AwaitAsync(0, "runs with this server alone", "recover");
        await third.ExpectAsync(0, "\"pgraft recover\" on node 3 has finished", "history");

        // It is run again as after an interruption.
        var again = await third.JsonAsync("recover");
        await second.PgCtlAsync("start");
        await Poll.UntilAsync(
            "its worker runs", () => second.TrySqlAsync("SELECT worker, quorum FROM pgraft.health"),
            answer => answer == "RUNNING|f");
        Assert.DoesNotContain("not managed", await second.TrySqlAsync("TABLE pgraft.database"));
        await second.ExpectAsync(0, "has joined", second.Join(again));
        await Poll.UntilAsync(
            "it writes", () => third.TrySqlAsync("INSERT INTO t VALUES (4)"), error => error == "");
        await Poll.UntilAsync(
            "the old member follows", () => second.SqlAsync("SELECT sum(i) FROM t"),
            sum => sum == "7");
        Assert.Single(second.OldData);
    }

    [Fact]
    public async Task A_standby_continues_alone_that_was_being_promoted_when_all_failed()
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, third) = (await JoinAsync(invitation), await JoinAsync(invitation));
        string hold = $"{second.Root}/hold";
        File.WriteAllText(hold, "");
        File.AppendAllText(
            $"{second.Data}/postgresql.conf",
            $"recovery_end_command = 'while [ -e {hold} ]; do sleep 0.1; done'\n");
        File.AppendAllText($"{third.Data}/postgresql.conf", "pgraft.failover_priority = 0\n");
        await Task.WhenAll(second.PgCtlAsync("reload"), third.PgCtlAsync("reload"));
        await first.AwaitAsync(0, "", "status");
        await Poll.UntilAsync(
            "only the second confirms",
            () => first.SqlAsync("SELECT sync FROM pgraft.cluster WHERE node_id = 3"),
            sync => sync == "async");
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await first.CrashAsync();
        await Poll.UntilAsync(
            "it is appointed",
            () => second.TrySqlAsync("SELECT phase, primary_id FROM pgraft.failover"),
            answer => answer == "promoting|2");

        await second.CrashAsync();
        await third.AwaitAsync(3, "pgraft.failover_priority is 0", "recover");
        await third.CrashAsync();
        File.Delete(hold);
        await second.PgCtlAsync("start");

        await second.AwaitAsync(0, "runs with this server alone", "recover");
        await second.SqlAsync("INSERT INTO t VALUES (4)");
        Assert.Equal("7", await second.SqlAsync("SELECT sum(i) FROM t"));
    }

    [Fact]
    public async Task A_member_that_has_its_majority_is_not_stopped_to_join_another_cluster()
    {
        var (_, invitation) = await NewClusterAsync();
        var (other, _) = await NewClusterAsync();
        string pid = other.Pid;

        await other.ExpectAsync(3, "a member that runs", [.. other.Join(invitation), "--replace"]);

        Assert.Equal(pid, other.Pid);
    }

    [Fact]
    public async Task A_member_moves_to_another_address_and_can_be_the_primary_there()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);
        var third = await JoinAsync(invitation);
        await first.AwaitHealthyAsync();
        await first.ExpectAsync(3, "primary", "move", "--address", "127.0.0.21");
        await second.ExpectAsync(2, "not an address of", "move", "--address", "192.0.2.1");

        // Another standby fails before the cluster has heard of the new address.
        await second.CutAsync("setup.jsonStarting", ["move", "--address", "127.0.0.22"]);
        await third.CrashAsync();
        await first.AwaitAsync(4, "No majority answers. This host may only be cut off", "status");
        await second.ExpectAsync(0, "Node 2 is at", "move", "--address", second.Address);
        await third.PgCtlAsync("start");
        await first.AwaitAsync(0, "Node 1 is the primary", "switchover", "--to", "1");
        await first.AwaitHealthyAsync();

        // The cluster hears of the address although no primary answers.
        await first.ExpectAsync(0, "", "pause", "10m");
        await second.CutAsync("setup.jsonStarting", ["move", "--address", "127.0.0.22"]);
        ServerProcesses.Freeze(int.Parse(first.Pid, null));
        var move =
            second.ExpectAsync(0, "Node 2 is at 127.0.0.22", "move", "--address", "127.0.0.22");
        await Poll.UntilAsync(
            "the address has changed",
            () => third.SqlAsync("SELECT address FROM pgraft.nodes WHERE node_id = 2"),
            address => address == "127.0.0.22", TimeSpan.FromSeconds(90));
        await Command.RunAsync("sh", "-c", $"kill -CONT {first.Pid}");
        await move;
        await first.ExpectAsync(0, "", "resume");

        await first.AwaitAsync(0, "Node 2 is the primary", "switchover", "--to", "127.0.0.22");
        await second.AwaitHealthyAsync();

        // The failover ends all sessions on this host, so its answer has to come from another.
        await second.ExpectAsync(0, "is the primary", "failover");
    }

    // The way back of a move needs no majority, but it is only for a member.
    [Fact]
    [Trait("Category", "long")]
    public async Task A_member_that_was_removed_during_its_move_is_not_moved_back()
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, third) = (await JoinAsync(invitation), await JoinAsync(invitation));
        await first.AwaitHealthyAsync();
        await second.CutAsync("setup.jsonChanging", ["move", "--address", "127.0.0.22"]);
        await second.PgCtlAsync("start");
        await Poll.UntilAsync(
            "it knows the primary",
            () => second.TrySqlAsync("SELECT node_id FROM pgraft.cluster WHERE role = 'primary'"),
            primary => primary == "1");
        await first.AwaitAsync(0, "remove --here", "remove", "2");
        await Poll.UntilAsync(
            "it knows of its removal",
            () => second.SqlAsync("SELECT worker FROM pgraft.health"), state => state == "REMOVED");

        // Only this host's own server can tell the command now.
        await Task.WhenAll(first.CrashAsync(), third.CrashAsync());
        var before = (second.Pid, second.Configuration());
        await second.ExpectAsync(3, "it was removed", "move", "--address", second.Address);
        Assert.Equal(before, (second.Pid, second.Configuration()));
    }
}

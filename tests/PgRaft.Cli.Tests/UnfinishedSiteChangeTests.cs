// What other commands make of a change of site that was interrupted. Node 1 is the only member, and
// the record says that the read replica, node 2, is about to get its vote.
using System.Text.Json.Nodes;
using PgRaft.Cli.Commands;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class UnfinishedSiteChangeTests : BackupTest
{
    [Fact]
    public async Task A_server_that_is_removed_meanwhile_is_not_named_and_does_not_come_back()
    {
        var (member, _, _) = await BeginAsync();
        await member.AwaitAsync(6, "switch-site 2\"", "status");

        await member.ExpectAsync(0, "Node 2 is removed", "remove", "2");

        await member.AwaitAsync(6, "switch-site 1\"", "status");
        await member.ExpectAsync(0, "Node 1 is the primary", "switch-site", "1");
        Assert.Equal("1", await member.SqlAsync("SELECT count(*) FROM pgraft.cluster"));
    }

    [Theory]
    [InlineData("2")]
    [InlineData("--here")]
    public async Task A_server_that_is_on_neither_list_can_be_removed(string which)
    {
        var (member, replica, _) = await BeginAsync();
        await replica.SqlAsync("SELECT pgraft.run_task('site', '2 listen')");
        await member.SqlAsync("SELECT pgraft_remove_node(2)");

        await (which == "2" ? member : replica).ExpectAsync(0, "is removed", "remove", which);

        await member.AwaitAsync(6, "switch-site 1\"", "status");
        await member.ExpectAsync(0, "Node 1 is the primary", "switch-site", "1");
        Assert.Equal("1", await member.SqlAsync("SELECT count(*) FROM pgraft.cluster"));
    }

    [Fact]
    public async Task A_server_whose_host_does_not_know_of_its_vote_yet_can_remove_itself()
    {
        var (member, replica, _) = await BeginAsync();
        await replica.SqlAsync("SELECT pgraft.run_task('site', '2 listen')");
        var raft = (await DescribeAsync(replica, 2)).Raft;
        await member.SqlAsync("SELECT pgraft_remove_node(2)");
        await member.SqlAsync($"SELECT pgraft_add_node(2, '{raft.Host}', {raft.Port})");

        await replica.ExpectAsync(0, "node 2 is no longer a member", "remove", "--here");

        Assert.Equal("1", await member.SqlAsync("SELECT count(*) FROM pgraft.nodes"));
    }

    [Fact]
    public async Task A_removed_server_leaves_a_witness_alone_that_has_got_its_node_id()
    {
        var (member, replica, invitation) = await BeginAsync();
        await member.ExpectAsync(0, "Node 2 is removed", "remove", "2");
        var witness = await NewSiteAsync();
        await member.SqlAsync(
            $"SELECT pgraft.set_record('node_ids', NULL, '2 127.0.0.1:{witness.RaftPort}', NULL)");
        await witness.ExpectAsync(0, "has joined", [.. witness.Join(invitation), "--witness"]);

        await replica.ExpectAsync(0, "is removed", "remove", "--here");

        Assert.Equal(
            "witness", await member.SqlAsync("SELECT role FROM pgraft.cluster WHERE node_id = 2"));
    }

    [Fact]
    public async Task A_record_that_cannot_be_read_does_not_keep_a_server_in_the_cluster()
    {
        var (member, _, _) = await BeginAsync();
        await member.SqlAsync("SELECT pgraft.set_record('site', NULL, '{\"plan\": 2}', NULL)");

        await member.ExpectAsync(0, "change of site cannot be read", "remove", "2");

        Assert.Equal("1", await member.SqlAsync("SELECT count(*) FROM pgraft.cluster"));
    }

    [Fact]
    public async Task A_server_that_waits_for_its_vote_is_not_said_to_lack_backups()
    {
        var (member, replica, _) = await BeginAsync(hasBackups: true);
        await replica.SqlAsync("SELECT pgraft.run_task('site', '2 listen')");

        string plan = await member.ExpectAsync(0, "node 2 at", "switch-site", "2", "--check");

        Assert.DoesNotContain("could not archive", plan);
    }

    private static async Task<SiteServer> DescribeAsync(Site site, int nodeId) => new(
        nodeId, new Endpoint("127.0.0.1", site.Port),
        Endpoint.OfMember($"127.0.0.1:{await site.SqlAsync("SHOW pgraft.port")}")!,
        Zone: "", IsDelayed: false, MayBePrimary: true);

    private async Task<(Site Member, Site Replica, JsonNode Invitation)> BeginAsync(
        bool hasBackups = false)
    {
        var (sites, invitation) = await StartAsync(1, "archive_mode = on\n");
        var (member, replica) = (sites[0], await NewUnusedHostAsync());
        if (hasBackups)
        {
            await member.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        }

        await replica.ExpectAsync(0, "has joined", [.. replica.Join(invitation), "--replica"]);
        var record = new SiteRecord(
            await member.SqlAsync("SELECT pgraft.get_generation()"), Members: [2], Unlisted: [2],
            [await DescribeAsync(member, 1), await DescribeAsync(replica, 2)]);
        await member.SqlAsync($"SELECT pgraft.set_record('site', 0, '{record.ToJson()}', NULL)");
        return (member, replica, invitation);
    }
}

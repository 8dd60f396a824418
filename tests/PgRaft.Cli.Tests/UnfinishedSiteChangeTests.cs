// What other commands make of a change of site that was interrupted. Node 1 is the only member, and
// the record says that the read replica, node 2, is about to get its vote.
using PgRaft.Cli.Commands;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class UnfinishedSiteChangeTests : BackupTest
{
    [Fact]
    public async Task A_server_that_is_removed_meanwhile_is_not_named_and_does_not_come_back()
    {
        var (member, _) = await BeginAsync();
        await member.AwaitAsync(6, "switch-site 2\"", "status");

        await member.ExpectAsync(0, "Node 2 is removed", "remove", "2");

        await member.AwaitAsync(6, "switch-site 1\"", "status");
        await member.ExpectAsync(0, "Node 1 is the primary", "switch-site", "1");
        Assert.Equal("1", await member.SqlAsync("SELECT count(*) FROM pgraft.cluster"));
    }

    [Fact]
    public async Task A_server_that_waits_for_its_vote_is_not_said_to_lack_backups()
    {
        var (member, replica) = await BeginAsync(hasBackups: true);
        await replica.SqlAsync("SELECT pgraft.run_task('site', '2 listen')");

        string plan = await member.ExpectAsync(0, "node 2 at", "switch-site", "2", "--check");

        Assert.DoesNotContain("could not archive", plan);
    }

    private static async Task<SiteServer> DescribeAsync(Site site, int nodeId) => new(
        nodeId, new Endpoint("127.0.0.1", site.Port),
        Endpoint.OfMember($"127.0.0.1:{await site.SqlAsync("SHOW pgraft.port")}")!,
        Zone: "", IsDelayed: false, MayBePrimary: true);

    private async Task<(Site Member, Site Replica)> BeginAsync(bool hasBackups = false)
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
        return (member, replica);
    }
}

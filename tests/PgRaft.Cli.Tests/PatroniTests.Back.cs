// The way back of from-patroni.md, after the primary has changed without Patroni's knowledge.
using PgRaft.Cluster.Tests.Docs;

namespace PgRaft.Cli.Tests;

public sealed partial class PatroniTests
{
    [Fact]
    [Trait("Category", "long")]
    public async Task Patroni_takes_the_servers_back_without_a_loss()
    {
        await StartPatroniAsync();
        var (first, second) = (_sites[0], _sites[1]);
        await using var writer = await Writer.StartAsync([first], ProxyPort);
        await TakeOverAsync(writer);
        await first.ExpectAsync(0, "", "config", "set", "failover_after=10s");
        await first.AwaitHealthyAsync();
        await first.ExpectAsync(0, "is the primary", "switchover", "--to", "2");
        await second.AwaitHealthyAsync();
        await AwaitProxyAsync("db2");
        var checks = new DocPage(Page).Blocks.Where(b => b.Kind == "sh proxy").ToArray();
        var steps = new DocPage(Page, "Go back").Blocks;

        await RunAsync(first, checks[0].Text);
        foreach (var site in (Site[])[first, _sites[2], second])
        {
            await RunAsync(site, steps[0].Text);
            await writer.AwaitCommitAsync();
        }

        Assert.Equal("sudo systemctl enable --now patroni", steps[1].Text);
        LaunchPatronis(isNew: false);
        await AwaitPatroniAsync("db2 .* Leader", 1);
        await RunAsync(second, steps[2].Text);
        await RunAsync(first, checks[1].Text);

        await AwaitPatroniAsync("running|streaming", 3);
        await AwaitProxyAsync("db2");
        await writer.StopAsync();
        await Task.WhenAll(_sites.Select(writer.AssertNothingLostAsync));
    }
}

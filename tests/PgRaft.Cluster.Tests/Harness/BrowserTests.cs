// The browser of the status page's tests, beside other tests.
//
// Threading: one test. Failure: asserts.

namespace PgRaft.Cluster.Tests.Harness;

[Trait("Category", "slow")]
[Trait("Category", "release")]
public sealed class BrowserTests : StatusPageTest
{
    // A browser has six connections to a server, so the other requests are always waiting for one.
    private const string KeepAsking = """
        () => {
          window.isAsking = true;
          window.failures = Promise.all([...Array(12).keys()].map(async i => {
            while (window.isAsking) {
              await (await fetch(`status.json?${i}`, { cache: "no-store" })).text();
            }
          })).then(() => "none", String);
        }
        """;

    [Fact]
    public async Task No_request_fails_while_another_test_makes_and_removes_a_network()
    {
        var cluster = await ClusterAsync(1);
        await using var browser = await BrowserAsync(await cluster.LeaderAsync());
        await browser.Page.EvaluateAsync(KeepAsking);

        var (network, reason) = await HostNetwork.TryCreateAsync(3);
        Assert.SkipWhen(network is null, reason);
        await network.DisposeAsync();

        Assert.Equal(
            "none",
            await browser.Page.EvaluateAsync<string>(
                "() => { window.isAsking = false; return window.failures; }"));
    }
}

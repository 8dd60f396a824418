// pgraft rotate with two servers, a witness and a pooler.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class RotateWitnessTests : LivedInTest
{
    [Fact]
    public async Task The_command_on_the_witness_finishes_it_and_a_pooler_follows()
    {
        var primary = await StartLivedInAsync(2);
        var (standby, witness) = (Sites[0], await NewSiteAsync());
        await primary.SqlAsync(
            "SELECT pgraft_configure_failover('strict', failover_after => '5 s')");
        await witness.ExpectAsync(0, "has joined", [.. witness.Join(Invitation), "--witness"]);
        string[] join = $"{Invitation["command"]}".Split(' ');
        await witness.ExpectAsync(3, "no rotation waits", ["rotate", .. join[2..]]);
        await witness.ExpectAsync(2, "takes HOST on a witness", "rotate");
        string old = File.ReadAllText($"{witness.Data}/secret");
        await using var client = await Pooler.OpenAsync();

        string printed = await primary.ExpectAsync(5, "node 3 must still get", "rotate", "--json");
        var waiting = JsonNode.Parse(printed.Split('\n')[0])!;
        var late = await NewSiteAsync();
        string[] command = $"{waiting["command"]}".Split(' ')[1..];
        await late.ExpectAsync(3, "are being replaced", ["join", .. command[1..]]);
        await witness.CutAsync("authority.key", command);
        await witness.ExpectAsync(0, "The rotation has finished", command);

        await client.ExecuteAsync("INSERT INTO t VALUES (2)");
        string[] homes = [primary.Home, standby.Home, witness.Data];
        Assert.NotEqual(
            old, Assert.Single(homes.Select(h => File.ReadAllText($"{h}/secret")).Distinct()));
        Assert.DoesNotContain(homes, home => File.Exists($"{home}/rotation/secrets.json"));
        await primary.ExpectAsync(0, "No token is valid", "token", "--list");
        await primary.SqlAsync("SELECT pgraft_configure_failover('sync')");
        await primary.AwaitHealthyAsync();
        await primary.CrashAsync();
        await Poll.UntilAsync(
            "the pooler leads to the other server",
            () => Pooler.ScalarAsync<string>("SHOW pgraft.node_id"),
            node => node == "1", TimeSpan.FromSeconds(90));
        Assert.DoesNotContain("cannot verify", File.ReadAllText(Pooler.LogFile));
    }
}

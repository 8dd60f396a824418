// Node ids and the identity of a generation, without a server.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Services;

namespace PgRaft.Cli.Tests;

public sealed class GenerationInputTests
{
    private static readonly string Golden = $"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden";

    [Theory]
    [InlineData("db2:5432", false, 2)]
    [InlineData("db2:7001", true, 2)]
    [InlineData("db2:5433", false, 8)]
    [InlineData("db1:5432", true, 8)]
    [InlineData("[fd00::3]:5433", true, 4)]
    [InlineData("[fd00::3]:5434", true, 8)]
    [InlineData("new:5432", true, 8)]
    public void A_host_gets_its_own_id_or_one_that_none_has_had(string host, bool isFree, int id)
    {
        string text = File.ReadAllText($"{Golden}/node_ids");
        var ids = new NodeIds(text);

        Assert.Equal(text, $"{ids}");
        Assert.Equal(id, ids.Assign(Endpoint.Parse(host), [1], _ => isFree));
        Assert.Equal(id, new NodeIds($"{ids}").Assign(Endpoint.Parse(host), [1], _ => false));
    }

    [Fact]
    public void A_long_list_keeps_the_highest_ids_and_after_the_last_the_forgotten_ones_return()
    {
        string text = $"{new NodeIds(
            string.Concat(Enumerable.Range(1, 65_534).Select(id => $"{id} pod{id}:5432\n")))}";
        var ids = new NodeIds(text);

        Assert.InRange(text.Length, 16_000, 16 * 1024);
        Assert.Equal(65_535, ids.Assign(new("a", 1), [1], _ => true));
        Assert.Equal(2, ids.Assign(new("b", 1), [1], _ => true));
    }

    [Fact]
    public void The_list_of_servers_and_a_backup_name_their_generation()
    {
        const string List = "1 db1:5432\ngeneration 12-09c4e2f07a55b3d1\n";
        var annotations = JsonNode.Parse(File.ReadAllText($"{Golden}/backup/annotations.json"))!;
        Assert.Null(Origin.Of(annotations)!.Generation);
        annotations["pgraft-generation"] = GenerationId.InServerList(List)!.Text;

        var origin = Origin.Of(annotations)!;

        Assert.Equal(12, origin.Generation!.Number);
        Assert.Contains("--annotation=pgraft-generation=12-09c4e2f07a55b3d1", origin.Arguments);
        Assert.Single(ClusterAccess.ParseServerList(List));
    }

    [Theory]
    [InlineData("1-b", 100, "0-a", "1-b")]
    [InlineData("0-a", 100, "1-b", "1-b")]
    [InlineData("2-b", 60_000, "1-c", "1-c")]
    [InlineData("1-b", 100, null, null)]
    public void Of_two_primaries_that_answer_a_pooler_takes_that_of_the_newer_generation(
        string earlier, int agoMs, string? last, string? expected) => Assert.Equal(
            expected,
            ClusterWatch.Choose(
            [
                new(null!, 0, null, 1) { Generation = new(earlier) },
                new(null!, agoMs, null, 1) { Generation = GenerationId.Parse(last) },
            ])!.Generation?.Text);
}

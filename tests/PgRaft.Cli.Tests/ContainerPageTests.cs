// The blocks of the pages on containers are run by the steps of tests/containers, which take too
// long for every change. These tests notice at once if no step runs a block.
using System.Text.RegularExpressions;
using PgRaft.Cli.Services;
using PgRaft.Cluster.Tests.Docs;

namespace PgRaft.Cli.Tests;

public sealed class ContainerPageTests
{
    private static readonly string Scripts = string.Join(
        '\n',
        Directory.GetFiles($"{TestRun.Top}/tests/containers", "*.sh").SelectMany(File.ReadLines)
            .Where(line => !line.TrimStart().StartsWith('#')));

    [Theory]
    [InlineData("containers.md")]
    [InlineData("kubernetes.md")]
    [InlineData("kubernetes-upgrade.md")]
    public void The_steps_run_each_block_of_the_page_and_no_other(string page) => Assert.Equal(
        new DocPage($"docs/operate/{page}").Blocks.Select(block => block.Kind)
            .Where(label => label != "json").Order(),
        Find($@"run_block {page} ([\w-]+)").Select(name => $"sh {name}").Distinct().Order());

    [Fact]
    public void Each_step_is_in_a_list_that_is_run() => Assert.Equal(
        Find(@"(?m)^step_(\w+)\(\)").Order(),
        Find(@"_STEPS=\(([^)]*)\)").SelectMany(list => Regex.Split(list, @"\s+"))
            .Distinct().Order());

    [Fact]
    public void The_clusters_file_on_the_page_is_read_and_has_every_key()
    {
        string file = Path.GetTempFileName();
        var page = new DocPage("docs/operate/containers.md");
        File.WriteAllText(file, page.Blocks.Single(block => block.Kind == "json").Text);
        var wishes = Wishes.Read(
            new(new Dictionary<string, string> { ["PGRAFT_CLUSTER_FILE"] = file }));
        File.Delete(file);
        Assert.All(
            typeof(Wishes).GetProperties(), key => Assert.NotNull(key.GetValue(wishes)));
    }

    private static IEnumerable<string> Find(string pattern) =>
        Regex.Matches(Scripts, pattern).Select(match => match.Groups[1].Value);
}

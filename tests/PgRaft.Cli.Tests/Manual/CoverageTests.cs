// Every command block of the user pages is assigned to a test; nothing here runs a block. A block
// that names a host, on a page of a tour, belongs to TourTests. Any other block needs a row here.
// CI runs only some of those tests, and docs/develop/testing.md must list the pages of the others.
//
// Threading: no servers. Failure: the blocks that have no test.
using System.Reflection;
using System.Text.RegularExpressions;
using PgRaft.Cluster.Tests.Docs;

namespace PgRaft.Cli.Tests.Manual;

public sealed class CoverageTests
{
    private const string InCi = "test-all";

    // Blocks with these labels are not commands.
    private static readonly string[] Illustrations = ["text", "mermaid", "yaml"];

    // The test's file must name the page, or else have the text that follows the file's name.
    private static readonly (string Page, string Labels, string Test, string? Text)[] Elsewhere =
    [
        ("README.md", "sh build", "CommandBlockTests.cs", null),
        ("quick-start.md", "sh (build|server)", "CommandBlockTests.cs", null),
        ("releases.md", "sh (sources|apt|image|helm|check)", "uses.sh", null),
        ("installation.md", "sh install", "steps.sh", null),
        ("installation.md", "sh source", "install_tests.sh", "make install"),
        ("from-patroni.md", "sh (primary|each|standby|proxy)", "PatroniTests.cs", null),
        ("from-patroni.md", "sh back (each|leader)", "PatroniTests.Back.cs", null),
        ("os-upgrade.md", @"sh \w+", "OsUpgradeTests.cs", null),
        ("connect.md", "sh haproxy", "ProxyTests.cs", null),
        ("connect.md", "sh kernel", "DriverTests.cs", "4 >/proc/sys/net/ipv4/tcp_retries2"),
        ("backups.md", "sh bucket", "BucketBackupTests.cs", null),
        ("bug-report.md", "sh report", "ReportTests.cs", null),
        ("cluster-file.md", "json", "ApplyTests.cs", null),
        ("security.md", "sh host", "HostBlockTests.cs", null),
        ("drills.md", "sh host", "HostBlockTests.cs", null),
        ("troubleshooting.md", "sql", "RunbookTests.cs", null),
        ("key-value-store.md", "sql", "RunbookTests.cs", null),
        ("key-value-store.md", "sh configure", "three_members.sh", "commands configure"),
        ("lost-commits.md", "python|csharp|java", "LostCommitsPageTests.cs", null),
        ("backup-and-recovery.md", @"\w+ on .*", "BackupPageTests.cs", null),
        ("by-hand.md", @"\w+ on .*", "SecurityPageTests.cs", null),
        ("by-hand.md", @"hba|\w+ (first|each|standby|any)", "HighAvailabilityPageTests.cs", null),
        ("by-hand.md", @"\w+ (member|leader)", "RollingUpgradeTests.cs", null),
        ("by-hand.md", "conf", "DocumentedReplacement.cs", null),
        ("by-hand.md", "sh major", "MajorVersionTests.cs", null),
        ("containers.md", @"sh [\w-]+|json", "ContainerPageTests.cs", null),
        ("ansible.md", @"sh \w+|yaml inventory|json", "ansible.sh", null),
        ("all-hosts.md", "sh (allow|restore|upgrade)", "follow.sh", null),
        ("kubernetes.md", @"sh [\w-]+", "ContainerPageTests.cs", null),
        ("kubernetes-upgrade.md", @"sh [\w-]+", "ContainerPageTests.cs", null),
        ("major-upgrade.md", @"sh [\w-]+", "UpgradePageTests.cs", null),
    ];

    // The target of make that runs the blocks of a row, where its class has no category for that.
    private static readonly Dictionary<string, string> Targets = new()
    {
        ["ansible.sh"] = "test-hosts",
        ["follow.sh"] = "test-hosts",
        ["steps.sh"] = "test-hosts",
        ["UpgradePageTests.cs"] = "test-hosts",
        ["ContainerPageTests.cs"] = "test-containers",
        ["uses.sh"] = "test-downloads",
        ["three_members.sh"] = "test-release",
        ["DriverTests.cs"] = "test-long",
        ["PatroniTests.Back.cs"] = "test-long",
    };

    private static readonly ILookup<string, string> TestFiles = Directory
        .EnumerateFiles($"{TestRun.Top}/tests", "*", SearchOption.AllDirectories)
        .Where(path => !Regex.IsMatch(path, "/(bin|obj)/"))
        .ToLookup(path => Path.GetFileName(path));

    private static IEnumerable<(string Path, DocBlock Block)> Commands =>
        Directory.GetFiles($"{TestRun.Top}/docs", "*.md", SearchOption.AllDirectories)
            .Select(path => Path.GetRelativePath(TestRun.Top, path))
            .Where(path => !path.StartsWith("docs/develop/", StringComparison.Ordinal))
            .Append("README.md")
            .SelectMany(path => new DocPage(path).Blocks
                .Where(block => !Illustrations.Contains(block.Kind))
                .Select(block => (path, block)));

    [Fact]
    public void Every_command_block_of_the_user_pages_is_assigned_to_a_test() => Assert.Equal(
        "",
        string.Join('\n', Commands.Where(c => TargetOf(c.Path, c.Block.Kind) is null).Select(
            c => $"{c.Path}:{c.Block.Line}: no test runs \"{c.Block.Kind}\"; see TourTests")));

    [Fact]
    public void The_page_on_testing_lists_the_pages_whose_blocks_CI_does_not_run()
    {
        string[] wanted = [.. Commands
            .GroupBy(c => TargetOf(c.Path, c.Block.Kind), c => Path.GetFileName(c.Path)[..^3])
            .Where(pages => pages.Key != InCi)
            .Select(pages => $"`make {pages.Key}` | {string.Join(", ", pages.Distinct().Order())}")
            .Order()];
        var listed = new DocPage("docs/develop/testing.md", "Commands of the manual").Rows("make");

        Assert.True(
            wanted.SequenceEqual(listed.Select(row => string.Join(" | ", row))),
            $"the table should have these rows:\n{string.Join('\n', wanted)}");
    }

    // A reader does not see the label, and a script would get the first answer.
    [Fact]
    public void No_verb_that_changes_something_is_repeated_until_it_works() => Assert.All(
        Commands.Where(c => c.Block.Kind.Contains(" until")),
        c => Assert.DoesNotMatch(@"\bpgraft (?!status|check|uri)", c.Block.Text));

    [Theory]
    [InlineData("docs/operate/status.md", "sh")]
    [InlineData("docs/operate/status.md", "sh on host1 quickly")]
    [InlineData("docs/reference/limits.md", "sh on host1")]
    public void A_block_without_a_known_label_or_outside_the_tours_is_not_covered(
        string path, string label) => Assert.Null(TargetOf(path, label));

    [Fact]
    public void The_tests_that_are_named_here_read_their_pages()
    {
        Assert.All(Elsewhere, row => Assert.Contains(
            TestFiles[row.Test].Select(File.ReadAllText),
            text => text.Contains(row.Text ?? row.Page, StringComparison.Ordinal)));
    }

    [Fact]
    public void Each_situation_of_a_tour_is_followed_by_a_block_of_its_page() =>
        Assert.All(Tours.Situations, situation =>
        {
            var page = new DocPage($"docs/{situation.Page}");
            Assert.Contains(page.Blocks, block => block.Line > page.LineOf(situation.Line));
        });

    // Returns the first target of make that runs such a block, or null if none does.
    private static string? TargetOf(string path, string label)
    {
        bool IsIn(string tour) => TourTests.Label().IsMatch(label)
            && Tours.Pages[tour].Any(page => $"docs/{page}" == path);

        var longTours = typeof(TourTests)
            .GetMethod(nameof(TourTests.The_other_pages_show_what_their_commands_print))!
            .GetCustomAttributes<InlineDataAttribute>().Select(row => (string)row.Data[0]!);
        return IsIn("every day") ? InCi
            : longTours.Any(IsIn) ? "test-long"
            : Elsewhere.Where(row => row.Page == Path.GetFileName(path)
                    && Regex.IsMatch(label, $"^({row.Labels})$"))
                .Select(row => Targets.GetValueOrDefault(row.Test) ?? TargetOfClass(row.Test))
                .FirstOrDefault();
    }

    private static string TargetOfClass(string file)
    {
        var category = Regex.Match(
            string.Concat(TestFiles[file].Select(File.ReadAllText)),
            """^\[Trait\("Category", "(long|release)"\)""", RegexOptions.Multiline);
        return category.Success ? $"test-{category.Groups[1]}" : InCi;
    }
}

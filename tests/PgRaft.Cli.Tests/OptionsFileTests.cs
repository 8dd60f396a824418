// Files of pgBackRest as people have them, given to --repo-options.
using System.Text.Json.Nodes;
using PgRaft.Cli.Data;

namespace PgRaft.Cli.Tests;

public sealed class OptionsFileTests
{
    private const string Whole = """
        [shop]
        pg1-path=/var/lib/postgresql/15/main
        process-max=3
        [global:archive-push]
        compress-level=1
        [global]
        process-max=2
        repo1-path=/a
        repo1-retention-full=2
        repo1-cipher-type=aes-256-cbc
        repo1-cipher-pass=secret #1
        repo2-type=s3
        repo2-s3-bucket=far
        repo2-path=/b
        repo2-s3-key=secret=
        exclude=one
        exclude=two
        """;

    private const string First = "repo1-path=/a\ncompress-type=lz4\nprocess-max=3\n"
        + "repo1-cipher-type=aes-256-cbc\nrepo1-cipher-pass=secret #1\nexclude=one\nexclude=two\n"
        + "[global:archive-push]\ncompress-level=1\n";

    [Fact]
    public void Each_line_of_a_whole_file_applies_or_is_named()
    {
        var (options, remarks) = new OptionsFile(Whole)
            .For(new() { ["repo1-path"] = "/a", ["compress-type"] = "lz4" });

        Assert.Equal(First, options);
        Assert.Equal([2, 7, 9, 12, 13, 14, 15], remarks.Select(remark => remark.Line.Number));
        Assert.Equal(
            "repo2-path=/b\nrepo2-type=s3\nrepo2-s3-bucket=far\nrepo2-s3-key=secret=\n",
            RepositoryPlace.Parse("s3://far/b", Whole).AsSecond());
    }

    [Theory]
    [InlineData("/a", "repo-path=/secret", "another place")]
    [InlineData("/a", "repo1-type=s3", "another place")]
    [InlineData("s3://b/a", "repo1-s3-bucket=secret", "another place")]
    [InlineData("s3://b/a", "repo1-type=posix", "another place")]
    [InlineData("/a", "repo1-cipher-pass=secret", "nothing is encrypted")]
    [InlineData("/a", "repo1-cipher-pass=secret\nrepo1-cipher-type=none", "nothing is encrypted")]
    [InlineData("s3://b/a", "repo1-s3-key=${secret}", "no variables")]
    [InlineData("s3://b/a", "repo1-s3-endpoint=secret # ours", "part of the value")]
    [InlineData("s3://b/a", "repo1-s3-key=\"secret\"", "part of the value")]
    [InlineData("/a", "process-max=1\nprocess-max=2", "line 2 has another value")]
    [InlineData("/a", "[global:backup]\nrepo1-cipher-type=none", "[global]")]
    [InlineData("/a", "[one]\nprocess-max=1\n[two]\npg1-port=1", "several stanzas")]
    [InlineData("/c", Whole, "several repositories")]
    [InlineData("/a", "secret==\n\nsecret", "line 1, line 3: ")]
    public void A_line_that_would_be_misread_is_refused(string place, string file, string reason)
    {
        var error = Assert.Throws<CommandException>(() => RepositoryPlace.Parse(place, file));

        Assert.Contains(reason, error.Message);
        Assert.DoesNotContain("secret", error.Message + error.Detail);
    }

    [Fact]
    public void What_release_1_3_has_misread_is_still_found_and_gets_findings()
    {
        const string Stored = "repo1-path=/other\ncompress-type=lz4\nrepo1-cipher-pass=x\n";
        var keys = new PlanKeys("secret");
        var plan = new BackupPlan(new("/named", Stored), "pgbackrest", "1 day", 14);
        var row = plan.ToJson();
        row["cluster_mark"] = keys.Marks[0];

        var record = JsonNode.Parse(PlanRecord.TextOfRow($"{row}", keys))!;

        Assert.Equal(plan, PlanRecord.PlanOf(record, keys));
        Assert.Equal("/other", $"{record["repository"]}");
        Assert.Equal(
            ["backup_place", "backup_encryption", "backup_tuning"],
            PlanFindings.Of(1, record).Select(finding => $"{finding["code"]}"));
        Assert.Equal(
            new("/other", Stored),
            RepositoryPlace.Parse(
                "/named", new("repo1-path=/other\nrepo1-cipher-pass=x"), false, null));
    }

    [Fact]
    public void A_file_of_release_1_3_keeps_its_digest_and_its_backups()
    {
        const string Lines = "start-fast=y\nexpire-auto=n\n";

        Assert.Equal(Lines, new OptionsFile($"[global]\n{Lines}").Unfiltered([]));
        Assert.True(RepositoryPlace.Parse("/a", Lines).KeepsAll);
    }

    [Fact]
    public void The_way_in_which_a_file_is_written_changes_nothing()
    {
        for (int seed = 0; seed < 300; seed++)
        {
            var random = new Random(seed);
            string Any(params string[] texts) => texts[random.Next(texts.Length)];
            string Space() => Any("", " ", "\t", "\u00a0");
            string file = Any("", "\uFEFF") + string.Concat(
                from line in Whole.Split('\n')
                let parts = line.Split('=', 2)
                select Space() + Any(parts[0], parts[0].ToUpperInvariant()) + Space()
                    + (parts is [_, var value] ? $"={Space()}{value}{Space()}" : Any("", "# a"))
                    + Any("\n", "\r\n", "\r", "\n\n", "\n# repo1-path=/x\n", "\n ; [x]\r\n"));

            Assert.Equal((seed, First), (seed, RepositoryPlace.Parse("/a", file).Options));
        }
    }

    [Fact]
    public void A_damaged_file_is_refused_or_keeps_the_place_and_the_encryption()
    {
        string[] lines = [.. Whole.Split('\n'), "repo1-path=/x", "[pgraft]", "repo-type=gcs"];
        const string Noise = "[]=:#\n\r\0 \"-10é";
        int accepted = 0;
        for (int seed = 0; seed < 5000; seed++)
        {
            var random = new Random(seed);
            string file = string.Concat(string.Join('\n', random.GetItems(lines, random.Next(9)))
                .Select(c => random.Next(80) == 0 ? Noise[random.Next(Noise.Length)] : c));
            try
            {
                var place = RepositoryPlace.Parse("/a", file);
                Assert.Equal((seed, "/a", false), (seed, place.Name, place.HasUnusedPassphrase));
                Assert.DoesNotMatch(@"(?m)^(repo2-|pg1-|\[(?!global:))", place.Options);
                Assert.Equal((seed, place), (seed, RepositoryPlace.Parse("/a", place.Options)));
                accepted++;
            }
            catch (CommandException e)
            {
                Assert.Equal((seed, ExitCode.Usage), (seed, e.Code));
            }
        }

        Assert.InRange(accepted, 1000, 4000);
    }
}

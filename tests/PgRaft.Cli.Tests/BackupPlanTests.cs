// The record of the backups' plan, and the later states in the archive (formats.md).
using System.Text.Json.Nodes;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Tests;

public sealed class BackupPlanTests
{
    private static readonly string Golden = $"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/backup";
    private static readonly PlanKeys Keys = new("secret\n");
    private static readonly BackupPlan Plan =
        new(new("/mnt/shop", "repo1-path=/mnt/shop\n"), "/usr/bin/pgbackrest", "1 day", 14);

    [Fact]
    public void A_stored_plan_opens_only_with_the_clusters_secret()
    {
        var record = JsonNode.Parse(File.ReadAllText($"{Golden}/plan.json"))!;
        record["repository"] = "/elsewhere";

        Assert.Equal(Plan, PlanRecord.PlanOf(record, Keys.WithFirst("newer\n")));
        Assert.Null(PlanRecord.PlanOf(record, new("another\n")));
        Assert.Null(BackupPlan.Open(Plan.Seal(Keys.WithFirst("newer\n")), Keys));
    }

    [Fact]
    public void A_plan_that_was_changed_does_not_open()
    {
        byte[] bytes = Convert.FromBase64String(Plan.Seal(Keys));
        bytes[^2] ^= 1;

        Assert.All(
            (string[])[Convert.ToBase64String(bytes), "", "AAAA", "no base64!"],
            text => Assert.Null(BackupPlan.Open(text, Keys)));
    }

    [Fact]
    public void The_row_of_release_1_3_becomes_a_record_only_in_its_own_cluster()
    {
        string row = $$"""
            {"repository": "/mnt/shop", "options": "repo1-path=/mnt/shop\n", "every": "1 day",
            "program": "/usr/bin/pgbackrest", "keep_days": 14, "failure": "full",
            "cluster_mark": "{{Keys.Marks[0]}}"}
            """;

        var record = JsonNode.Parse(PlanRecord.TextOfRow(row, Keys))!;

        Assert.Equal((Plan, "full"), (PlanRecord.PlanOf(record, Keys), $"{record["failure"]}"));
        Assert.DoesNotContain("repo1-", $"{record}");
        Assert.Equal("", PlanRecord.TextOfRow(row, new("another\n")));
    }

    [Theory]
    [InlineData("1\t0/1000100\tend\n", 0, null)]
    [InlineData("1\t0/1000101\tend\n", 0, 0)]
    [InlineData("1\t0/1000101\tend\n", 101, null)]
    [InlineData("1\t0/9000000\tend\n", 0, 1)]
    [InlineData("1\t0/2000000\tfork\n2\t0/2000100\tend\n", 0, 0)]
    [InlineData("1\t0/2000000\tfork\n2\t0/9000000\tend\n", 0, 2)]
    public void A_restore_takes_the_last_state_of_its_own_history(
        string history, long backupSeconds, int? chosen)
    {
        string[] names = File.ReadAllLines($"{Golden}/later_states");

        Assert.Equal(
            chosen is { } index ? names[index] : null,
            LaterState.Choose(
                names, Wal.ParseHistory(history),
                DateTimeOffset.FromUnixTimeSeconds(backupSeconds)));
    }
}

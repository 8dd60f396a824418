// What is concluded from the record of the backups: the status, the metrics, and what is due.
using System.Text.Json.Nodes;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Data;
using PgRaft.Cli.Jobs;

namespace PgRaft.Cli.Tests;

public sealed class BackupStateTests
{
    private static readonly BackupState Well = BackupState.Of(JsonNode.Parse("""
        {"repository": "/r", "every_seconds": 86400, "as_of": "2026-03-09T12:00:00Z",
         "last_backup_at": "2026-03-09T11:30:00Z", "restorable_from": "2026-03-01T02:00:00Z",
         "checked_at": "2026-03-09T11:55:00Z", "is_archiving": true, "second_repository": "/s",
         "verify_every_seconds": 2592000, "verify_since": "2026-03-09T11:30:00Z"}
        """)!);

    private static DateTimeOffset Now => Well.AsOf;

    [Theory]
    [InlineData("is_archiving", "false", 6, "no WAL goes", "archiving\t0")]
    [InlineData("restorable_from", "null", 6, "cannot be restored", "restorable\t0")]
    [InlineData("rival", "'another writes'", 6, "another writes", "rival\t1")]
    [InlineData("last_backup_at", "'2026-03-07T00:00:00Z'", 6, "no backup was", "last_time")]
    [InlineData("checked_at", "'2026-03-09T11:00:00Z'", 6, "is unknown", "checked_time")]
    [InlineData("verify_failure", "'damaged'", 6, "is unknown", "checked_time")]
    [InlineData("check_failure", "'denied'", 0, "is unknown", "checked_time")]
    [InlineData("failure", "'full'", 0, "has failed: full", "failed\t1")]
    [InlineData("damaged_backup", "'F'", 0, "damaged pages", "damaged\t1")]
    [InlineData("second_problem", "'lacks it'", 0, "/s lacks it", "second_failed\t1")]
    [InlineData("second_failure", "'full'", 0, "/s has failed", "second_failed\t1")]
    [InlineData("second_last_backup_at", "'2026-03-07T00:00:00Z'", 0, "had no", "second_failed\t1")]
    [InlineData("verify_since", "'2026-03-01T00:00:00Z'", 0, "been due", "verify_due")]
    public void No_problem_is_shown_as_plainly_healthy(
        string column, string value, int code, string text, string figure)
    {
        var row = Well.ToJson();
        row[column] = JsonNode.Parse(value.Replace('\'', '"'));
        var state = BackupState.Of(row);

        Assert.Equal("well", (string?)HeadlineOf(Well)["reason"]);
        Assert.Contains("backups", (string?)HeadlineOf(state)["reason"]);
        Assert.Equal(code, (int)Status.CodeOf(HeadlineOf(state)));
        Assert.Contains(text, BackupReport.TextOf(row));
        string figures = BackupReport.FiguresOf(state, 0);
        Assert.Contains($"pgraft_backup_{figure}", figures);
        Assert.Equal(text != "is unknown", figures.Contains("restorable\t"));
    }

    [Fact]
    public void A_first_backup_that_has_failed_is_more_than_a_warning() => Assert.Equal(
        "degraded", (string?)HeadlineOf(Well with { LastBackupAt = null, Failure = "x" })["state"]);

    [Fact]
    public void A_reading_without_news_is_recorded_only_now_and_then()
    {
        Assert.Empty(RepositoryCheck.Changes(Well, Well with { CheckedAt = Now }));
        Assert.Single(RepositoryCheck.Changes(Well, Well with { CheckedAt = Now.AddMinutes(5) }));
        Assert.Equal(
            [("checked_at", "2026-03-09T12:00:00+00:00"), ("missing", "x")],
            RepositoryCheck.Changes(Well, Well with { CheckedAt = Now, Missing = "x" }));
    }

    [Fact]
    public void A_gap_that_no_backup_closes_starts_no_endless_series_of_them()
    {
        var open = Well with { RestorableFrom = null, GapFoundAt = Now.AddHours(-3) };

        Assert.True((open with { GapFoundAt = Now }).WantsBackup);
        Assert.False((open with { GapFoundAt = Now, FailedAt = Now }).WantsBackup);
        Assert.False(open.WantsBackup);
        Assert.True((open with { LastBackupAt = Now.AddHours(-2) }).WantsBackup);
    }

    [Fact]
    public void The_first_test_waits_an_hour_and_a_failed_one_a_day()
    {
        var tested = Well with { VerifiedAt = Now };

        Assert.Equal(Now.AddMinutes(30), Well.VerifyDueAt);
        Assert.Equal(Now.AddDays(30), tested.VerifyDueAt);
        Assert.Equal(Now.AddDays(1), (tested with { VerifyFailure = "x" }).VerifyDueAt);
        Assert.Null((tested with { VerifyEverySeconds = null }).VerifyDueAt);
    }

    [Theory]
    [InlineData(50, 70, true)]
    [InlineData(50, 69, false)]
    [InlineData(0, 9, false)]
    public void A_test_leaves_a_tenth_of_the_disk_free(long copy, long free, bool fits) =>
        Assert.Equal(fits, ScheduledDrill.WhyNoRoom(copy << 30, free << 30, 100L << 30) is null);

    private static JsonObject HeadlineOf(BackupState state)
    {
        var database = JsonNode.Parse(
            """{"state": "healthy", "takes_writes": true, "reason": "well"}""")!.AsObject();
        BackupReport.Qualify(database, state);
        return database;
    }
}

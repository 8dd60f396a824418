// Times and repositories as people type and save them, and what a restore makes of a catalog.
using System.Text.Json.Nodes;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

public sealed class BackupInputTests
{
    private const ulong Segment = 16 << 20;

    private static readonly DateTimeOffset Now = new(2026, 7, 1, 22, 30, 0, TimeSpan.Zero);

    // As in central Europe.
    private static readonly TimeZoneInfo Zone = TimeZoneInfo.CreateCustomTimeZone(
        "test", TimeSpan.FromHours(1), "test", "winter", "summer",
        [
            TimeZoneInfo.AdjustmentRule.CreateAdjustmentRule(
                DateTime.MinValue.Date, DateTime.MaxValue.Date, TimeSpan.FromHours(1),
                LastSunday(month: 3, hour: 2), LastSunday(month: 10, hour: 3)),
        ]);

    [Theory]
    [InlineData("2026-03-01 14:05", "2026-03-01 14:05:00+01:00")]
    [InlineData(" '2026-6-1\u00a0 4:05:30,25' ", "2026-06-01 04:05:30.25+02:00")]
    [InlineData("2026-06-01T14:05:30Z", "2026-06-01 14:05:30+00:00")]
    [InlineData("2026-06-01 14:05:30 UTC", "2026-06-01 14:05:30+00:00")]
    [InlineData("2026-06-01 14:05:30.123456+05:30", "2026-06-01 14:05:30.123456+05:30")]
    [InlineData("2026-06-01 14:05 -0330", "2026-06-01 14:05:00-03:30")]
    [InlineData("2025-10-26 02:30+01", "2025-10-26 02:30:00+01:00")]
    [InlineData("0:10", "2026-07-02 00:10:00+02:00")]
    [InlineData("20:00 utc", "2026-07-01 20:00:00+00:00")]
    [InlineData("Yesterday 18:00", "2026-07-01 18:00:00+02:00")]
    [InlineData("1h 30 min ago", "2026-07-01 23:00:00+02:00")]
    [InlineData("2026-03-01 14:05:30.123 WINTER", "2026-03-01 14:05:30.123+01:00")]
    [InlineData("2025-10-26 02:30 summer", "2025-10-26 02:30:00+02:00")]
    [InlineData("2025-10-26 02:30 winter", "2025-10-26 02:30:00+01:00")]
    [InlineData("2026-06-01T14:05:30.123456789Z", "2026-06-01 14:05:30.123456+00:00")]
    public void A_point_in_time_is_repeated_with_its_zone(string text, string repeated) =>
        Assert.Equal(repeated, PointInTime.TextOf(PointInTime.Parse(text, Now, Zone)));

    [Theory]
    [InlineData("")]
    [InlineData("2026-06-01")]
    [InlineData("03/01/2026 14:05")]
    [InlineData("2026-06-01 14:05 CST")]
    [InlineData("2026-06-01 2:05 pm")]
    [InlineData("2026-02-30 14:05")]
    [InlineData("2026-06-01 14:05+15")]
    [InlineData("2025-10-26 02:30")]
    [InlineData("2026-03-29 02:30")]
    [InlineData("5 ago")]
    [InlineData("2026-06-01 14:05 winter")]
    [InlineData("2026-06-01 14:055")]
    public void A_point_that_could_be_another_is_refused(string text) => Assert.Equal(
        ExitCode.Usage,
        Assert.Throws<CommandException>(() => PointInTime.Parse(text, Now, Zone)).Code);

    [Theory]
    [InlineData("repo1-s3-key=a=b#c\n")]
    [InlineData("\uFEFF[global]\r\n# keys\r\n\r\n  --Repo1-S3-Key = a=b#c  \r\n")]
    public void Options_of_a_bucket_are_read(string file) => Assert.Equal(
        new RepositoryPlace(
            "s3://backups/shop",
            "repo1-path=/shop\ncompress-type=lz4\nrepo1-type=s3\nrepo1-s3-bucket=backups\n"
                + "repo1-s3-key=a=b#c\n"),
        RepositoryPlace.Parse(" s3://backups/shop/ ", file));

    [Theory]
    [InlineData("backups", "", "whole path")]
    [InlineData("/a\nrepo1-type=s3", "", "whole path")]
    [InlineData("ftp://host/path", "", "whole path")]
    [InlineData("/a", "repo1-path=/secret", "those lines")]
    [InlineData("/a", "[other]\nsecret", "those lines")]
    public void A_repository_that_is_none_is_refused(string place, string file, string hint)
    {
        var error = Assert.Throws<CommandException>(() => RepositoryPlace.Parse(place, file));

        Assert.Contains(hint, error.Hint);
        Assert.DoesNotContain("secret", error.Message);
    }

    [Fact]
    public void A_backup_off_the_present_history_is_never_chosen()
    {
        var origin = new Origin("shop", 1, []);
        StoredBackup Made(string label, int hoursAgo, uint timeline, ulong lsn) =>
            new(label, "full", Now.AddHours(-hoursAgo), timeline, lsn, 0, origin);
        var catalog = new Catalog(
            [
                Made("oldest", 9, 1, 100), Made("before the fork", 8, 1, 500),
                Made("after the fork", 7, 1, 501), Made("abandoned", 6, 2, 400),
                Made("foreign", 5, 3, 600) with { Origin = null },
            ],
            "1", 15, 3, [new Fork(1, 500)], null);

        Assert.Equal("before the fork", catalog.Choose(null, null).Label);
        Assert.Equal("oldest", catalog.Choose(null, Now.AddHours(-8)).Label);
        Assert.Throws<CommandException>(() => catalog.Choose("abandoned", null));
        Assert.Throws<CommandException>(() => catalog.Choose(null, Now.AddHours(-9)));
    }

    [Theory]
    [InlineData(5 * Segment, null, true)]
    [InlineData((5 * Segment) + 1, null, false)]
    [InlineData(4 * Segment, 4 * Segment, false)]
    [InlineData(3 * Segment, 4 * Segment, true)]
    public void A_recovery_must_reach_the_last_segment_or_the_fork_before_it(
        ulong end, ulong? fork, bool hasGap) => Assert.Equal(
        hasGap,
        new Recovery("b", 2, null, null, "000000010000000000000005", fork).HasGap(end, Segment));

    [Theory]
    [InlineData("1\t0/50\ta\n", "1\t0/50\ta\n")]
    [InlineData("1\t0/50\ta\n\n2\t0/60\tb\n", "1\t0/50\ta\n\n2\t0/60\tb\n")]
    [InlineData("1\t0/50\ta\n\n2\t0/90\tb\n\n3\t0/40\tc\n", "1\t0/40\tc\n")]
    [InlineData("1\t0/50\ta\n\n2\t0/90\tb\n\n13\t0/90\tc\n", "1\t0/50\ta\n\n2\t0/90\tc\n")]
    public void A_history_names_only_timelines_that_the_recovery_has_reached(
        string written, string corrected) =>
        Assert.Equal(corrected, Wal.WithoutUnreached(written));

    [Fact]
    public void What_release_1_3_stores_with_a_backup_is_read()
    {
        string golden = $"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/backup";
        var annotations = JsonNode.Parse(File.ReadAllText($"{golden}/annotations.json"))!;

        var origin = Origin.Of(annotations)!;
        var saved = new ClusterFiles(golden).ReadSettings();

        Assert.Equal(new Endpoint("fd00::12", 7002), origin.Members[1]);
        Assert.Equal(
            annotations.AsObject().Select(a => $"--annotation={a.Key}={a.Value}"),
            origin.Arguments.Order(StringComparer.Ordinal));
        Assert.Equal(["local all all peer"], saved.ReadRules());
        Assert.Equal("7MB", saved.Settings["work_mem"]);
    }

    private static TimeZoneInfo.TransitionTime LastSunday(int month, int hour) =>
        TimeZoneInfo.TransitionTime.CreateFloatingDateRule(
            new DateTime(1, 1, 1, hour, 0, 0), month, 5, DayOfWeek.Sunday);
}

// The options of "pgraft backup setup", and the plan that follows from them.
using System.Globalization;
using System.Text.Json.Nodes;
using PgRaft.Cli.Data;

namespace PgRaft.Cli.Tests;

public sealed class PlanChangeTests
{
    private static readonly BackupPlan Old = new(new("/a", "repo1-path=/a\n"), "tool", "1 day", 14);

    [Theory]
    [InlineData("36h", 2)]
    [InlineData("400d", 400)]
    [InlineData("8 Weeks", 56)]
    [InlineData("6 months", 186)]
    [InlineData("1y 1mo", 397)]
    public void A_retention_is_never_shorter_than_it_is_written(string text, int days) =>
        Assert.Equal(days, Apply(new(null, Keep: text), Old).KeepDays);

    [Theory]
    [InlineData("30m", "1800 seconds")]
    [InlineData("1H30M", "5400 seconds")]
    [InlineData("1 month", "2592000 seconds")]
    [InlineData("Daily", "86400 seconds")]
    public void An_interval_is_read(string text, string interval) =>
        Assert.Equal(interval, Apply(new(null, Every: text), Old).Every);

    [Fact]
    public void What_could_mean_something_else_is_refused() => Assert.All(
        (BackupWish[])
        [
            new(null, Keep: "6M"), new(null, Keep: "1y6m"), new(null, Keep: "12h"),
            new(null, Keep: "30"), new(null, Keep: "999y"), new(null, Every: "1M"),
            new(null, VerifyEvery: "1m"), new(null, Every: "1d", Schedule: "2:00"),
            new(null, TimeZone: "UTC"), new(null, Schedule: "2:00", TimeZone: "Mars/Base"),
            new(null, SecondRepo: "/a/"), new(null, Tuning: "perhaps"),
            .. ((string[])["", "25:00", "0 0 2 * * *", "0 2 30 2 *", "H 2 * * *", "@reboot"])
                .Select(text => new BackupWish(null, Schedule: text, TimeZone: "UTC")),
        ],
        wish => Assert.Equal(
            ExitCode.Usage, Assert.Throws<CommandException>(() => Apply(wish, Old)).Code));

    [Theory]
    [InlineData("2:30", "2026-06-01T00:29Z", "2026-06-01T00:30Z", 1)]
    [InlineData("02:30", "2026-03-28T01:35Z", "2026-03-29T01:00Z", 1)]
    [InlineData("02:30", "2026-10-25T00:35Z", "2026-10-26T01:30Z", 1)]
    [InlineData(" 0\t2 * *  mon-fri", "2026-06-05T00:01Z", "2026-06-08T00:00Z", 3)]
    [InlineData("0 2 3 * 0", "2026-06-01T00:00Z", "2026-06-03T00:00Z", 7)]
    [InlineData("@monthly", "2026-06-01T00:00Z", "2026-06-30T22:00Z", 31)]
    public void A_schedule_runs_as_in_cron_and_its_interval_is_its_longest_pause(
        string text, string last, string next, int days)
    {
        var plan = Apply(new(null, Schedule: text, TimeZone: "Europe/Berlin"), Old);

        Assert.Equal(TimeOf(next), plan.Schedule!.After(TimeOf(last)));
        Assert.Equal($"{days * 86_400} seconds", plan.Every);
        Assert.Equal(plan, Apply(new(null), plan));
        Assert.Null(Apply(new(null, Every: "1d"), plan).Schedule);
    }

    [Fact]
    public void Only_a_new_set_up_gets_the_new_defaults()
    {
        Assert.True(Apply(new("/a"), null) is { IsTuned: true, VerifyEvery: "30 days" });
        Assert.True(Apply(new("/b"), Old) is { IsTuned: false, VerifyEvery: null });
        Assert.True(Apply(new(null, Tuning: "on"), Old).IsTuned);
        Assert.False(Apply(new("/a"), null, isInTable: true).IsTuned);
        Assert.Throws<CommandException>(
            () => Apply(new(null, SecondRepo: "/b"), Old, isInTable: true));
    }

    [Fact]
    public void A_containers_wish_of_release_1_3_keeps_its_digest() => Assert.Equal(
        "RepositoryPlace { Name = /a, Options = repo1-path=/a\ncompress-type=lz4\n } "
            + "BackupWish { Repo = /a, OptionsFile = , Every = 1d, Keep = 6M }",
        new BackupWish("/a", Every: "1d", Keep: "6M").Describe());

    [Fact]
    public void A_plan_with_all_fields_is_stored_as_in_the_golden_file()
    {
        var golden = JsonNode.Parse(File.ReadAllText(
            $"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/backup/sealed.json"))!;
        var plan = Apply(new("/a", Schedule: "2:30", TimeZone: "UTC", SecondRepo: "/b"), null);

        Assert.Equal((plan, $"{golden}"), (BackupPlan.Of(golden), $"{plan.ToJson()}"));
    }

    private static DateTimeOffset TimeOf(string text) =>
        DateTimeOffset.Parse(text, CultureInfo.InvariantCulture);

    private static BackupPlan Apply(BackupWish wish, BackupPlan? before, bool isInTable = false) =>
        new PlanChange(wish, null).Apply(before, "tool", isInTable);
}

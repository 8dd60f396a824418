// The defaults for pgBackRest, the reading of its log, and the estimate that is made of that.
using PgRaft.Cli.Data;

namespace PgRaft.Cli.Tests;

public sealed class TuningTests
{
    private const string Bucket = "repo1-path=/shop\nrepo1-type=s3\n";

    [Fact]
    public void An_earlier_setup_is_tuned_only_for_reading()
    {
        var tuning = new Tuning(Bucket, isTuned: false, processors: 2);

        Assert.Contains("[pgraft:restore]\nprocess-max=8\n", tuning.Lines);
        Assert.DoesNotContain("backup", tuning.Lines);
        Assert.True(tuning.GetsAhead);
        Assert.False(tuning.PushesAhead || tuning.WantsBlocks(1));
    }

    [Theory]
    [InlineData("process-max=3", "process-max", "repo1-bundle=y")]
    [InlineData("[global:backup]\nprocess-max=3", "backup]\nprocess-max", "restore]\nprocess-max")]
    [InlineData("repo1-bundle=n", "bundle", "process-max")]
    [InlineData("repo1-hardlink=y\nrepo2-path=/b", "repo1-bundle", "repo2-bundle=y")]
    [InlineData("", "repo2", "repo1-bundle=y")]
    public void The_users_own_options_win(string own, string absent, string present)
    {
        string lines = new Tuning($"{Bucket}{own}\n", isTuned: true, processors: 2).Lines;

        Assert.DoesNotContain(absent, lines);
        Assert.Contains(present, lines);
    }

    [Fact]
    public void The_log_is_sorted_into_progress_warnings_and_the_error()
    {
        List<double> parts = [];
        var log = new ToolLog(parts.Add);
        string[] lines =
        [
            "DETAIL: backup file /a/ERROR: (bundle 1/0, 8KB, 25.00%) checksum 0f",
            "WARN: invalid page", "      HINT: look", "P01 DETAIL: restore file /b (0B, 50.00%)",
            "ERROR: [039]: refused", "       403", "INFO: backup command end",
        ];

        Assert.All(lines, line => Assert.True(log.Take(line)));

        Assert.Equal([0.25, 0.5], parts);
        Assert.Equal(["invalid page HINT: look"], log.Warnings);
        Assert.Equal("ERROR: [039]: refused 403", log.Error);
    }

    [Fact]
    public void Messages_in_front_of_an_answer_are_no_part_of_it()
    {
        var log = new ToolLog(progress: null);

        Assert.Equal("[]", log.TakeLeading("P00   WARN: invalid option\n            'a'\n[]"));
        Assert.Equal("", log.TakeLeading("P00  ERROR: [032]: no number"));

        Assert.Equal(["invalid option 'a'"], log.Warnings);
        Assert.Equal("ERROR: [032]: no number", log.Error);
    }

    [Theory]
    [InlineData(0, 60, "0 %")]
    [InlineData(0.29, 1, "29 %")]
    [InlineData(0.25, 10, "25 %, about 30 s left")]
    [InlineData(0.5, 600, "50 %, about 10 min left")]
    [InlineData(0.999, 600, "99 %, about 1 s left")]
    [InlineData(1, 600, "100 %")]
    public void A_time_is_named_once_the_speed_is_known(double done, int seconds, string text) =>
        Assert.Equal(
            text, Estimate.TextOf(done, Estimate.SecondsLeft(done, TimeSpan.FromSeconds(seconds))));
}

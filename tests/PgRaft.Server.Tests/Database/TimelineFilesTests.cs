// The history files that a server is given before its promotion, for timelines that it never got.
using PgRaft.Core.Failover;
using PgRaft.Server.Database;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class TimelineFilesTests : IDisposable
{
    private const string Second = "1\t0/3000060\tat restore point \"before\"\n";
    private const string Reason = "no recovery target specified";

    // The third was a restore test's.
    private static readonly TimelineHistory Registered = new(
        new Timeline(1, 0, 0), new Timeline(2, 5, 0x3000060), new Timeline(4, 7, 0x1_0A0000D8));

    private readonly string _directory = Directory.CreateTempSubdirectory("pgraft").FullName;

    public TimelineFilesTests() => Directory.CreateDirectory(Wal);

    private string Wal => Path.Combine(_directory, "pg_wal");

    private IEnumerable<string?> Names =>
        Directory.GetFiles(Wal).Select(Path.GetFileName).Order(StringComparer.Ordinal);

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void Each_later_number_gets_a_stand_in_and_each_registered_one_its_history_too()
    {
        File.WriteAllText(Path.Combine(Wal, "00000002.history"), Second);

        TimelineFiles.ReserveNumbers(_directory, Registered, own: 2, 180000);

        Assert.Equal(
            "00000002.history 00000003.history 00000004.history 00000004.history.skipped",
            string.Join(' ', Names));
        Assert.Equal([new Timeline(4, 0, 0)], TimelineFiles.Read(_directory, 4));
        Assert.Equal($"{Second}\n2\t1/A0000D8\t{Reason}\n", SkippedHistory());
    }

    [Fact]
    public void The_history_of_another_timeline_with_the_same_number_is_not_continued()
    {
        File.WriteAllText(Path.Combine(Wal, "00000002.history"), "1\t0/2000000\tby hand\n");

        TimelineFiles.ReserveNumbers(_directory, Registered, own: 2, 180000);

        Assert.Equal($"1\t0/3000060\t{Reason}\n\n2\t1/A0000D8\t{Reason}\n", SkippedHistory());
    }

    [Fact]
    public void From_19_on_a_history_has_positions_with_eight_digits()
    {
        TimelineFiles.ReserveNumbers(_directory, Registered, own: 2, 190000);

        Assert.Equal($"1\t0/03000060\t{Reason}\n\n2\t1/0A0000D8\t{Reason}\n", SkippedHistory());
    }

    [Fact]
    public void A_server_that_knows_the_newest_timeline_gets_nothing()
    {
        File.WriteAllText(Path.Combine(Wal, "00000004.history"), Second);

        TimelineFiles.ReserveNumbers(_directory, Registered, own: 4, 180000);

        Assert.Equal(["00000004.history"], Names);
    }

    // A WAL receiver has ended after the newest file. The fifth number was found in the archive.
    [Fact]
    public void No_number_stays_free_below_a_registered_or_a_foreign_one()
    {
        File.WriteAllText(Path.Combine(Wal, "00000004.history"), Second);
        File.WriteAllText(Path.Combine(Wal, "00000005.history.skipped"), Second);

        TimelineFiles.ReserveNumbers(_directory, Registered, own: 2, 180000);

        Assert.Equal(
            "00000003.history 00000004.history 00000005.history 00000005.history.skipped",
            string.Join(' ', Names));
        Assert.Equal(Second, File.ReadAllText(Path.Combine(Wal, "00000004.history")));
    }

    private string SkippedHistory() =>
        File.ReadAllText(Path.Combine(Wal, "00000004.history.skipped"));
}

// Which history and which commit a restore chooses, in archives that a model has written.
using System.Text.Json.Nodes;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

public sealed class HistoryChoiceTests
{
    private readonly ModelArchive _archive = new();
    private readonly ModelTimeline _first;

    public HistoryChoiceTests() => _archive.BackUp(_first = _archive.Timelines[0]);

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 20)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public void A_time_gives_the_commits_that_clients_saw_or_is_neither_listed_nor_taken(int seed)
    {
        var random = new Random(seed);
        var seen = Live(random);
        string[] segments = [.. _archive.Stored.Keys.Where(path => path.Contains('/'))];
        _ = seed % 2 == 0 && _archive.Stored.Remove(segments[random.Next(1, segments.Length)]);
        var wal = _archive.Read();
        var histories = new Histories(History.AllOf(wal));
        var listed = BackupList.JsonOf(wal.Catalog, histories)["restorable"]!.AsArray();

        Assert.NotEmpty(listed);
        Assert.All(seen, moment =>
        {
            var wish = RecoveryWish.Latest with { Time = moment.Time };
            if (!listed.Any(range => Moments.Has(range!, moment.Time)))
            {
                Assert.Throws<CommandException>(() => histories.Choose(wish));
                return;
            }

            var (catalog, recovery) = histories.Choose(wish);
            ulong end =
                Math.Max(recovery.LastRecord!.Value, catalog.Choose(recovery.Label, null).EndLsn);
            Assert.Equal(
                moment.Commits,
                _archive.Timelines[(int)recovery.Timeline - 1].Commits.Where(c => c.Lsn <= end));
        });
    }

    [Theory]
    [InlineData(null, false, 0)]
    [InlineData(null, true, 1)]
    [InlineData("1-b", false, 1)]
    public void Only_a_fork_that_may_have_lost_commits_is_a_gap(
        string? generation, bool isAsync, int gaps)
    {
        _archive.Beat(_first, isAsync);
        var last = _archive.Commit(_first);
        var between = _archive.Tick();
        var second = _archive.Promote(_first, generation);
        _archive.Commit(second);
        _archive.Beat(second);

        Assert.Equal(gaps, List()["gaps"]!.AsArray().Count);
        Assert.Equal(_first.Commits[0].Lsn, Choose(last).LastRecord);
        Assert.Equal(_first.Commits[0].Lsn, Choose(between, acceptsGap: gaps > 0).LastRecord);
    }

    [Fact]
    public void Between_two_clusters_that_ran_at_once_the_user_chooses()
    {
        var before = _archive.Commit(_first);
        _archive.Switch(_first);
        var rehearsal = _archive.Promote(_first, "1-b");
        _archive.Commit(rehearsal);
        var during = _archive.Commit(_first);
        _archive.BackUp(rehearsal);
        _archive.Beat(rehearsal);
        _archive.Beat(_first);

        Assert.Equal(1u, Choose(before).Timeline);
        Assert.All((DateTimeOffset?[])[during, null], time =>
        {
            Assert.Matches(
                "0-a.*\n1-b", Assert.Throws<CommandException>(() => Choose(time)).Detail);
            Assert.Equal((1u, 2u), (Choose(time, "0-a").Timeline, Choose(time, "15-1/2").Timeline));
        });
        Assert.Contains("overlaps", BackupList.TextOf(List()));
        Assert.Throws<CommandException>(() => Choose(null, "0-b"));

        _archive.BackUp(rehearsal);
        Assert.Throws<CommandException>(() => Choose(null));
        _archive.Now += TimeSpan.FromDays(1);
        _archive.BackUp(_first);
        Assert.Equal(1u, Choose(null).Timeline);
    }

    [Fact]
    public void A_rival_wins_neither_without_a_commit_nor_where_only_it_has_data()
    {
        _archive.Commit(_first);
        var rival = _archive.Promote(_first, "1-b");
        _archive.Commit(_first);
        _archive.Beat(_first);
        Assert.Contains("2 clusters", Assert.Throws<CommandException>(() => Choose(null)).Message);

        _archive.Commit(rival);
        _archive.Beat(_first);
        var late = _archive.Commit(rival);
        _archive.Beat(rival);
        Assert.Contains("2 clusters", Assert.Throws<CommandException>(() => Choose(late)).Message);
    }

    [Fact]
    public void The_end_of_a_lost_primary_is_taken_from_its_successor_or_refused()
    {
        _archive.Commit(_first);
        var silent = _archive.Promote(_first);
        _archive.Load(silent, 32);
        _archive.Switch(_archive.Promote(silent, "1-b"));
        Assert.Equal(_first.Commits[0].Lsn, Choose(null, "15-1/2").LastRecord);

        _archive.Stored.Last().Value[^1]++;
        Assert.Contains(
            "WAL is missing", Assert.Throws<CommandException>(() => Choose(null, "0-a")).Message);
    }

    [Fact]
    public void The_generation_before_is_found_after_a_failover_of_the_new_one()
    {
        Assert.Throws<CommandException>(() => Choose(null, Histories.Previous));
        _archive.Commit(_first);
        _archive.Beat(_first);
        var restored = _archive.Promote(_first, "1-b", lost: 1);
        _archive.Commit(restored);
        _archive.Beat(restored);
        _archive.Promote(restored);

        Assert.Equal("0-a", Choose(null, Histories.Previous).Generation);
    }

    [Fact]
    public void A_damaged_segment_is_a_gap_and_a_search_fetches_few()
    {
        for (int i = 0; i < 40; i++)
        {
            _archive.Commit(_first);
            _archive.Switch(_first);
        }

        Assert.Equal(_first.Commits[7].Lsn, Choose(_first.Commits[7].Time).LastRecord);
        Assert.InRange(_archive.Fetches, 1, 8);
        _archive.Stored.Last().Value[^1]++;

        Assert.Equal(_first.Commits[^2].Time, (DateTimeOffset)List()["restorable"]![0]!["until"]!);
        Assert.Contains("then 000000010000000000000029 is missing", BackupList.TextOf(List()));
    }

    [Fact]
    public void Random_bytes_in_a_segment_are_read_or_called_invalid()
    {
        const int Start = 2 * ModelArchive.SegmentBytes;
        var random = new Random(1);
        Enumerable.Range(0, 300).ToList().ForEach(_ => _archive.Commit(_first));
        _archive.Switch(_first);
        byte[] segment = [.. _first.Bytes[Start..]];
        for (int i = 0; i < 3000; i++)
        {
            int at = random.Next(200) + (8092 * random.Next(2));
            segment[at] = (byte)random.Next(256);
            var error = Record.Exception(() => WalRecords.Read(_ => segment, Start, 2 * Start));
            Assert.True(error is null or InvalidDataException, $"{error}");
            segment[at] = _first.Bytes[Start + at];
        }
    }

    [Fact]
    public void A_heartbeat_of_release_1_4_is_read()
    {
        const string Name = "0000000A.1-09c4e2f07a55b3d1.sync.alive";
        string text =
            File.ReadAllText($"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/backup/{Name}");
        var at = new DateTimeOffset(2026, 3, 2, 14, 5, 0, TimeSpan.Zero);

        Assert.Equal(new(at, at.AddMinutes(-1), 0x1_0300_0000), HeartbeatContent.Parse(text));
        Assert.Null(HeartbeatContent.Parse(text[..20]));
        Assert.Equal(
            new($"a/{Name}", 10, new("1-09c4e2f07a55b3d1"), false, DateTimeOffset.UnixEpoch),
            Heartbeat.In("a", new() { [Name] = new JsonObject { ["time"] = 0L } }).Single());
    }

    // Returns what clients saw after each of many random events.
    private List<(DateTimeOffset Time, TimedRecord[] Commits)> Live(Random random)
    {
        List<(DateTimeOffset, TimedRecord[])> seen = [];
        var primary = _first;
        for (int step = 0; step < 50; step++)
        {
            Action act = random.Next(14) switch
            {
                0 => () => _archive.BackUp(primary),
                1 or 2 => () => _archive.Beat(primary),
                3 => () => primary = _archive.Promote(primary),
                4 => () => primary = _archive.Promote(
                    primary, $"{step}-b", random.Next(Math.Min(primary.Commits.Count, 5))),
                5 => () => _archive.Load(primary, random.Next(32, 2_500_000)),
                6 => () => _archive.Commit(primary, random.Next(40, 1_500_000)),
                _ => () => _archive.Commit(primary, random.Next(34, 9000)),
            };
            act();
            seen.Add((_archive.Tick(), [.. primary.Commits]));
        }

        _archive.BackUp(primary);
        _archive.Beat(primary);
        return seen;
    }

    private JsonObject List() => Histories.Ask(
        [_archive.Read()], new(isJson: true), all => BackupList.JsonOf(all.All[^1].Catalog, all));

    private Recovery Choose(DateTimeOffset? time, string? name = null, bool acceptsGap = false) =>
        Histories.Ask(
            [_archive.Read()], new(isJson: true),
            all => all.Choose(new(time, null, null, acceptsGap) { Generation = name })).Recovery;
}

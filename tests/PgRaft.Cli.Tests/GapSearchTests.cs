// The search for gaps, on a repository that is only a set of names.
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Tests;

public sealed class GapSearchTests
{
    private static readonly DateTimeOffset Start = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private readonly Dictionary<string, HashSet<string>> _directories = [];
    private readonly List<StoredBackup> _backups = [];
    private readonly List<string> _turns = [];
    private readonly List<string> _listed = [];
    private OwnWal _wal = new(1, [], 0, 16 << 20, _ => false);
    private string[] _known = [];

    [Theory]
    [InlineData(1)]
    [InlineData(16)]
    [InlineData(1024)]
    public void A_gap_ends_what_can_be_restored_until_a_backup_follows_it(int megabytes)
    {
        _wal = _wal with { SegmentBytes = (ulong)megabytes << 20 };
        Archive(1, 2, 20);
        var first = BackUp(2);
        Assert.Equal(first, Search().First);

        string lost = Delete(1, 19);
        Put($"a/{lost[..16]}", $"{lost}.partial-abc.gz");
        Assert.Equal([lost], Search().Lost);
        Assert.Null(Search().First);

        Archive(1, 20, 22);
        var second = BackUp(20);
        Assert.Equal(second, Search().First);
        Assert.Equal([lost], _known);

        Archive(1, 19, 22);
        Assert.Equal(first, Search().First);
        Assert.Empty(_known);
    }

    [Fact]
    public void A_segment_that_later_ones_have_overtaken_is_no_gap()
    {
        Archive(1, 2, 9);
        BackUp(2);
        string late = Delete(1, 6);
        _wal = _wal with { IsOnItsWay = name => name == late };

        Assert.Empty(Search().Missing);
    }

    [Fact]
    public void Each_segment_is_needed_from_the_timeline_on_which_it_ends()
    {
        Archive(1, 2, 5);
        Archive(3, 5, 9);
        Archive(4, 5, 7);
        Archive(5, 7, 9);
        BackUp(2);
        Fork[] forks = [new(1, 0x5000100), new(2, 0x5000200), new(4, 0x7000000)];
        _wal = _wal with { Timeline = 5, Forks = forks };
        Assert.Null(Search().First);
        Assert.Equal(["00000005.history"], _known);

        Put("a", "00000005.history");
        Assert.Empty(Search().Missing);
        Assert.Equal([Delete(1, 4)], Search().Missing);
        Assert.Equal([Delete(4, 5)], Search().Missing);
    }

    [Fact]
    public void A_backup_that_has_vanished_takes_those_along_that_refer_to_it()
    {
        Archive(1, 2, 9);
        var (older, full) = (BackUp(2), BackUp(4));
        BackUp(6, full.Label);
        _directories[$"backup/pgraft/{full.Label}"].Clear();

        var gaps = Search();

        Assert.Equal([full.Label], gaps.Lost);
        Assert.Equal((null, older), (gaps.First, gaps.Last));
    }

    [Fact]
    public void What_expires_during_a_search_is_not_lost()
    {
        Archive(1, 2, 9);
        var (expired, kept) = (BackUp(2), BackUp(4));
        _directories["backup/pgraft"].Remove(expired.Label);
        Delete(1, 3);

        var gaps = Search(keptFrom: kept.Ended.AddSeconds(1));

        Assert.Empty(gaps.Lost);
        Assert.Equal(kept, gaps.First);
    }

    [Fact]
    public void A_year_is_listed_in_small_parts_and_its_recent_WAL_each_time()
    {
        Archive(1, 0, 100_000);
        Enumerable.Range(0, 365).ToList().ForEach(day => BackUp(day * 270));
        string old = Delete(1, 300);
        HashSet<string> seen = [];
        for (int minute = 0; minute < 95; minute++)
        {
            Search();
            Assert.InRange(_listed.Count, 1, 6 + (2 * GapSearch.Share));
            Assert.InRange(_listed.Sum(path => _directories[path].Count), 1, 5500);
            seen.UnionWith(_listed);
        }

        Assert.Equal(_directories.Count, seen.Count);

        // A new primary has only the cluster's record.
        _turns.Clear();
        Assert.Equal([old], Search().Missing);
        _directories["a"].Remove("0000000100000020");
        Assert.Equal(["0000000100000020000000FF"], Search().Missing);
        Assert.Equal([Delete(1, 364 * 270)], Search().Missing);
    }

    private Gaps Search(DateTimeOffset keptFrom = default)
    {
        _listed.Clear();
        var gaps = new GapSearch("a", _wal, List) { Turns = _turns }
            .Run([.. _backups], _known, keptFrom);
        _known = gaps.Missing;
        return gaps;
    }

    private HashSet<string> List(string path)
    {
        _listed.Add(path);
        return _directories[path];
    }

    private void Put(string directory, string name)
    {
        _directories.TryAdd(directory, []);
        _directories[directory].Add(name);
    }

    private ulong LsnOf(int segment) => ((ulong)segment * _wal.SegmentBytes) + 40;

    // The primary then writes the segment "end".
    private void Archive(uint timeline, int first, int end)
    {
        for (int segment = first; segment < end; segment++)
        {
            string name = Wal.SegmentName(timeline, LsnOf(segment), _wal.SegmentBytes);
            Put("a", name[..16]);
            Put($"a/{name[..16]}", $"{name}-abc.gz");
        }

        _wal = _wal with { FlushedLsn = LsnOf(end) };
    }

    private string Delete(uint timeline, int segment)
    {
        string name = Wal.SegmentName(timeline, LsnOf(segment), _wal.SegmentBytes);
        Assert.True(_directories[$"a/{name[..16]}"].Remove($"{name}-abc.gz"));
        return name;
    }

    private StoredBackup BackUp(int segment, params string[] references)
    {
        var ended = Start.AddDays(_backups.Count);
        string label = $"{ended:yyyyMMdd}-000000F", kind = references is [] ? "full" : "incr";
        _backups.Add(new(label, kind, ended, 1, LsnOf(segment) + 1, 0, null)
        {
            StartLsn = LsnOf(segment),
            References = references,
        });
        Put("backup/pgraft", label);
        Put($"backup/pgraft/{label}", "backup.manifest");
        return _backups[^1];
    }
}

// The parts of a rewind or a copy that need no server.
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

public sealed class RejoinTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("pgraft").FullName;

    public void Dispose() => Disk.Remove(_directory);

    // The primary is on timeline 4 from 0/5000; 1 has ended at 0/2000, and 3 at 0/5000.
    [Theory]
    [InlineData(7, 4, 0x5000, 0x6000, null)]
    [InlineData(7, 4, 0, 0x6000, null)]
    [InlineData(7, 1, 0, 0x1000, null)]
    [InlineData(7, 3, 0x2000, 0x3000, null)]
    [InlineData(8, 4, 0x5000, 0x6000, "its system identifier is 8, not 7")]
    [InlineData(7, 4, 0x5800, 0x6000, "it is on timeline 4 from 0/5800, not")]
    [InlineData(7, 2, 0x1800, 0x1900, "it is on timeline 2 from 0/1800, not")]
    [InlineData(7, 5, 0, 0x7000, "it is on timeline 5")]
    [InlineData(7, 1, 0, 0x2000, "does not have 0/2000 on timeline 1")]
    [InlineData(7, 3, 0, 0x1000, "does not have 0/1000 on timeline 3")]
    public void A_backup_is_the_primarys_if_its_history_goes_through_it(
        ulong system, uint timeline, ulong fork, ulong lsn, string? difference)
    {
        var history = Wal.ParseHistory("1\t0/2000\tno recovery target\n\n# 2\t0/1\n3\t0/5000\tx\n");

        string? found = BaseBackup.FindDifference(
            new(system, timeline, fork), lsn, Identity.Of(7, 4, history), history);

        Assert.Equal(difference is null, found is null);
        Assert.Contains(difference ?? "", found ?? "");
    }

    // The primary is on timeline 3: 1 has ended in segment 2, and 2 in segment 5.
    [Theory]
    [InlineData("1 0/2800000", 2, "5", "1/1 2/2 2/3 2/4")]
    [InlineData("", 1, "2", "1/1")]
    [InlineData("1 0/2800000\n2 0/4000000", 4, "4", "1/1 2/2 2/3")]
    [InlineData("1 0/1800000", 2, "1", "")]
    [InlineData("1 0/2800000\n2 0/5800000", 3, "0", "")]
    public void Only_whole_segments_of_the_common_history_are_kept(
        string history, uint timeline, string fork, string kept)
    {
        var common = new CommonWal(
            CommonWal.LineOf(Wal.ParseHistory(history), timeline),
            CommonWal.LineOf(Wal.ParseHistory("1 0/2800000\n2 0/5800000"), 3), 1 << 24);

        var found =
            from line in Enumerable.Range(1, 4)
            from segment in Enumerable.Range(1, 7)
            let name = $"{line:X8}{segment:X16}"
            where common.Has(name) && common.Has($"{name}.done")
            select $"{line}/{segment}";

        Assert.Equal(fork.PadLeft(16, '0'), common.FirstOther);
        Assert.Equal(kept, string.Join(' ', found));
        Assert.False(common.Has($"{1:X8}{1:X16}.partial"));
    }

    // The fork is in segment 5, and the primary writes segment 7. Names are TIMELINE/SEGMENT.
    [Theory]
    [InlineData("1/4", "2/5 2/6 2/7", 3)]
    [InlineData("1/4", "1/3 1/4 2/7 2/8 2/9", 1)]
    [InlineData("1/4 1/5 1/6", "1/5 2/5 2/6 2/7", 2)]
    [InlineData("1/5 1/6 1/7", "2/7", -2)]
    public void A_rewind_needs_room_for_the_new_WAL_less_the_diverged(
        string own, string primary, long segments)
    {
        var common = new CommonWal(
            CommonWal.LineOf([], 1), CommonWal.LineOf([new(1, 0x5800000)], 2), 1 << 24);
        static string[] Names(string list) =>
        [
            "archive_status", "00000002.history", $"{1:X8}{5:X16}.partial",
            .. list.Split(' ').Select(name => $"{name[0] - '0':X8}{name[2] - '0':X16}"),
        ];

        Assert.Equal(segments << 24, common.GrowthBytes(Names(own), Names(primary), 0x7000028));
    }

    [Fact]
    public void A_checkpoint_that_begins_in_a_removed_segment_is_noticed()
    {
        var common = new CommonWal(
            CommonWal.LineOf([], 1), CommonWal.LineOf([new(1, 0x5800000)], 2), 1 << 24);
        static string Label(int segment) => $"START WAL LOCATION: 0/0 (file {1:X8}{segment:X16})\n";

        Assert.True(common.LacksStart(Label(3), [$"{1:X8}{4:X16}"]));
        Assert.False(common.LacksStart(Label(4), [$"{1:X8}{4:X16}"]));
        Assert.False(common.LacksStart(Label(5), []));
    }

    [Fact]
    public void Progress_counts_only_while_the_server_runs_and_has_a_task()
    {
        File.WriteAllText($"{_directory}/rejoin.lock", "");
        var progress = new TaskProgress(_directory, "7");
        progress.Begin("being rewound", "a step with a longer text than the next");
        Assert.Null(TaskProgress.Read(_directory, isRunning: true));
        File.WriteAllText($"{_directory}/rejoin", "clone host=a\n");

        Assert.True(progress.Take(" 1024/4096 kB (25%) copied\n"));
        Assert.False(progress.Take("pg_rewind: Done!\n"));

        Assert.Equal(
            new Activity(7, "it is being rewound: 25 % of 4 MB"),
            TaskProgress.Read(_directory, isRunning: true));
        Assert.Contains("has stopped", TaskProgress.Read(_directory, isRunning: false)!.Text);
    }

    [Theory]
    [InlineData("%p")]
    [InlineData("\"%p\"")]
    [InlineData("'%p'")]
    [InlineData("%p # it's 100%%")]
    public async Task A_clone_command_gets_its_directory_as_one_word(string typed)
    {
        const string Odd = "/a b/it's \"$HOME\" `id` \\ %c";
        var tool = new CloneCommand($": \\\" \"'\"; printf '<%%s>' {typed}").ToolFor(Odd, "");

        Assert.Equal($"<{Odd}>", await Command.RunAsync(tool.Path!, tool.Arguments));
        Assert.NotNull(new CloneCommand("restore 100%%p").Problem);
    }

    [Fact]
    public void Secrets_are_no_arguments_and_the_last_value_counts()
    {
        var login = new ConnectionString(
            @"password=a user = x sslpassword=b password='it\'s' host=h,i port=1,2 user=y\ z");
        var tool = login.WithSecrets(new("psql"));

        Assert.Equal([("h", "1"), ("i", "2")], login.Servers);
        Assert.StartsWith("user='y z' host='i' port='2' options=", login.To("i", "2", 15));
        Assert.DoesNotContain("password", login.To("i", "2", 15));
        Assert.Contains("-c jit=off", login.To("i", "2", 15));
        Assert.EndsWith(
            @" options='-c a=\\ b -c c=d'",
            ConnectionString.WithOption(@"options='-c a=\\ b'", "c=d"));
        Assert.Equal(["PGPASSWORD=it's", "PGSERVICE=pgraft"], tool.Environment);
        Assert.Equal("[pgraft]\nsslpassword=b\n", tool.Service);
        Assert.All(
            ["user", "user='x", "service=s sslpassword=b"],
            text => Assert.Throws<FormatException>(() => new ConnectionString(text)));
    }

    [Fact]
    public async Task A_tree_is_removed_whatever_its_names_and_not_through_links()
    {
        await Command.RunAsync(
            "sh", "-ec",
            "cd \"$0\"; mkdir tree kept; touch kept/file \"tree/$(printf 'caf\\351')\"; "
                + "ln -s ../kept tree/link",
            _directory);
        Assert.Contains(
            Files.Names($"{_directory}/tree"), name => RawText.Encode(name) is [_, _, _, 0xe9]);

        Disk.Remove($"{_directory}/tree");

        Assert.Equal(["kept"], Files.Names(_directory));
        Assert.True(File.Exists($"{_directory}/kept/file"));
    }
}

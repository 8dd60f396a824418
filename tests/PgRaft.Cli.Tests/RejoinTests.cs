// The parts of a rewind or a copy that need no server.
using PgRaft.Cli.Host;
using PgRaft.Cli.Rejoin;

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

// The user's configuration files, and the program's own.
using System.Text.Json;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Services;
using PgRaft.Consensus.Storage;
using PgRaft.Core;

namespace PgRaft.Cli.Tests;

public sealed class FileTests : IDisposable
{
    private static readonly string Golden = $"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden";

    private readonly string _directory = Directory.CreateTempSubdirectory("pgraft").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void A_file_keeps_its_bytes_its_mode_and_the_link_to_it()
    {
        byte[] before = [.. "# caf"u8, 0xe9, .. "\r\nlocal all all peer"u8];
        var (path, link) = ($"{_directory}/real", $"{_directory}/link");
        File.WriteAllBytes(path, before);
        File.SetUnixFileMode(path, UnixFileMode.UserRead | UnixFileMode.GroupRead);
        File.CreateSymbolicLink(link, "real");

        Files.Edit(
            link, text => ConfigText.WithBlock(ConfigText.WithBlock(text, ["old"]), ["new"]));
        Assert.Equal(["new", "local all all peer"], ConfigText.RulesOf(File.ReadAllText(path)));
        Files.Edit(link, ConfigText.WithoutBlock);

        Assert.Equal(before, File.ReadAllBytes(path));
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.GroupRead, File.GetUnixFileMode(path));
    }

    [Fact]
    public void A_file_that_cannot_be_read_is_not_taken_for_a_missing_one()
    {
        string loop = $"{_directory}/loop";
        File.CreateSymbolicLink(loop, "loop");

        Assert.Null(Files.TryRead($"{_directory}/missing/file"));
        Assert.Throws<IOException>(() => Files.Read(loop));
        Assert.Throws<IOException>(() => Files.TryRead(_directory));
        Assert.Throws<IOException>(() => Files.Exists($"{loop}/file"));
        Assert.Throws<IOException>(() => Files.List(loop));
        Assert.Throws<PgraftException>(() => DurableFile.Read($"{loop}/file"));
    }

    [Fact]
    [Trait("Category", "slow")]
    public void A_control_file_with_a_wrong_checksum_has_no_system_identifier()
    {
        Directory.CreateDirectory($"{_directory}/global");
        File.WriteAllBytes($"{_directory}/global/pg_control", new byte[8192]);

        Assert.Null(new Installation(TestRun.BinDirectory).SystemId(_directory));
    }

    [Fact]
    public void A_block_without_its_end_takes_no_rule_of_the_user_with_it() =>
        Assert.Throws<CommandException>(
            () => ConfigText.WithoutBlock("# BEGIN pgraft\nours\nlocal all all peer\n"));

    [Theory]
    [InlineData("own # comment\n", "+pgraft_join own")]
    [InlineData("+pgraft_join\nnewer\n", "+pgraft_join newer")]
    [InlineData("# no rule\n", "+pgraft_join other")]
    public void The_block_overrides_no_rule_for_other_roles(string text, string rules) =>
        Assert.Equal(
            rules.Split(' '),
            ConfigText.RulesOf(ConfigText.WithRules(text, ["+pgraft_join", "other", "a @file"])));

    [Fact]
    public void A_rule_without_its_file_is_commented_out_with_all_its_lines() => Assert.Equal(
        "a\n#b \\\n# @file\nc # @d\n", ConfigText.WithoutOtherFiles("a\nb \\\n @file\nc # @d\n"));

    [Theory]
    [InlineData("A = 1 # old\nb = 2\n", "a = 3\nb = 2\n")]
    [InlineData("#a = 1\ninclude_dir = 'd'\n", "#a = 1\na = 3\ninclude_dir = 'd'\n")]
    [InlineData("b = 2", "b = 2\na = 3\n")]
    public void A_setting_goes_where_included_files_override_it(string before, string after) =>
        Assert.Equal(after, ConfigText.WithSetting(before, "a", "a = 3\n"));

    [Fact]
    public void Quotes_and_continued_lines_stay_one_rule() => Assert.Equal(
        ["host \"a #  b\",c all"], ConfigText.RulesOf("host  \"a #  b\",c \\\r\n all#x\n"));

    [Fact]
    public void A_value_stays_one_value() =>
        Assert.Equal("a = 'it''s\\\\\\nb'\n", ConfigText.Line("a", "it's\\\nb"));

    [Fact]
    public void A_witness_reads_the_cluster_settings_of_release_1_2_and_writes_them_alike()
    {
        var witness = new LocalServer($"{_directory}/data", _directory);
        string text = File.ReadAllText($"{Golden}/cluster.conf");
        Directory.CreateDirectory(witness.Home);

        var read = ConfigText.Parse(text, "cluster.conf");
        new WitnessSettings(witness).KeepOfCluster(read.Select(s => (s.Key, s.Value)).Reverse());

        Assert.Equal("2s", read["pgraft.election_timeout"]);
        Assert.Equal(text, File.ReadAllText($"{witness.Home}/cluster.conf"));
    }

    // No operation has all of these fields at once.
    [Fact]
    public void The_fields_that_release_1_3_adds_to_the_journal_are_read_and_written_alike()
    {
        var server = new LocalServer($"{_directory}/data", _directory);
        Directory.CreateDirectory(server.Home);
        File.Copy($"{Golden}/setup-1.3.json", Journal.PathOf(server));

        var journal = Journal.Read(server)!;
        journal.Save();

        Assert.Equal(FormerRole.Member, journal.Progress.Former!.Role);
        using var golden = JsonDocument.Parse(File.ReadAllText($"{Golden}/setup-1.3.json"));
        using var written = JsonDocument.Parse(File.ReadAllText(Journal.PathOf(server)));
        Assert.True(JsonElement.DeepEquals(golden.RootElement, written.RootElement));
    }

    [Fact]
    public void A_former_primary_that_loses_its_data_before_its_rewind_needs_a_copy()
    {
        var server = new LocalServer($"{_directory}/data", _directory);
        Directory.CreateDirectory(server.RaftDirectory);
        Directory.CreateDirectory(server.Data);
        File.WriteAllText($"{server.Data}/PG_VERSION", "15\n");
        File.WriteAllText($"{server.RaftDirectory}/rejoin", "rewind host=db2\n");
        File.WriteAllText(
            Journal.PathOf(server),
            File.ReadAllText($"{Golden}/setup.json").Replace("/srv", _directory)
                .Replace("Copying", Progress.Done));
        Assert.Equal(Contents.Member, new Volume(server).Read().Contents);

        Directory.Delete(server.Data, recursive: true);

        Assert.Equal(Contents.Unfinished, new Volume(server).Read().Contents);
    }

    [Fact]
    public void The_files_of_release_1_2_are_read_and_written_alike()
    {
        var server = new LocalServer($"{_directory}/data", _directory);
        Directory.CreateDirectory(server.Home);
        string text = File.ReadAllText($"{Golden}/setup.json").Replace("/srv", _directory);
        File.WriteAllText(Journal.PathOf(server), text);
        File.Copy($"{Golden}/enrollment.json", $"{server.Home}/enrollment.json");

        var journal = Journal.Read(server)!;
        journal.Save();

        Assert.Equal(
            ("Copying", "10.0.1.12:5432"),
            (journal.Progress.Stage, $"{journal.Membership.Member.Server}"));
        using var golden = JsonDocument.Parse(text);
        using var written = JsonDocument.Parse(File.ReadAllText(Journal.PathOf(server)));
        Assert.True(JsonElement.DeepEquals(golden.RootElement, written.RootElement));
        Assert.Equal(["local all all peer"], Enrollment.Read(server).ReadRules());
        Assert.Equal(
            ["1 10.0.1.11:5432", "3 [2001:db8::3]:5433"],
            ClusterAccess.ParseServerList(File.ReadAllText($"{Golden}/servers"))
                .Select(entry => $"{entry.Key} {entry.Value}"));
        string[] damaged =
            ["{}", text.Replace("0123abcd", "/../.."), text.Replace("data.old", "other.old")];
        Assert.All(damaged, other =>
        {
            File.WriteAllText(Journal.PathOf(server), other);
            Assert.Throws<CommandException>(() => Journal.Read(server));
        });
    }
}

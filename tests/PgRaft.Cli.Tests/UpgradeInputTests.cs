// What pgraft upgrade reads and writes, without a server.
using System.Text.Json;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

public sealed class UpgradeInputTests : IDisposable
{
    private static readonly string Golden =
        $"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/upgrade.json";

    private readonly string _directory = Directory.CreateTempSubdirectory("pgraft-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Theory]
    [InlineData("17")]
    [InlineData(" 17.2 ")]
    [InlineData("pg17")]
    [InlineData("PostgreSQL 17")]
    [InlineData("postgresql-17")]
    public void A_version_is_taken_as_people_type_it(string text) =>
        Assert.Equal(17, Verbs.ParseMajor(text));

    [Theory]
    [InlineData("")]
    [InlineData("latest")]
    [InlineData("9.6")]
    [InlineData("170002")]
    public void What_is_no_version_gets_an_example(string text) => Assert.Contains(
        "--to 17", Assert.Throws<CommandException>(() => Verbs.ParseMajor(text)).Hint);

    [Fact]
    public void The_journal_of_an_upgrade_is_read_and_written_alike()
    {
        var journal = ReadGolden();

        journal.Save();

        using var golden = JsonDocument.Parse(File.ReadAllText(Golden));
        using var written = JsonDocument.Parse(File.ReadAllText(Journal.PathOf(journal.Server)));
        Assert.True(JsonElement.DeepEquals(golden.RootElement, written.RootElement));
    }

    [Theory]
    [InlineData("'/var/lib/postgresql/15/main'", "'/var/lib/postgresql/17/main'")]
    [InlineData("/var/lib/postgresql/15/main.pgraft/a", "/var/lib/postgresql/17/main.pgraft/a")]
    [InlineData("=/etc/postgresql/15/main/a.conf", "=/etc/postgresql/17/main/a.conf")]
    [InlineData("/run/postgresql/15-main.pid", "/run/postgresql/17-main.pid")]
    [InlineData("postgresql-15-main.log", "postgresql-17-main.log")]
    [InlineData("cluster_name = '15/main'", "cluster_name = '17/main'")]
    [InlineData("cp %p /var/lib/postgresql/15/main_wal/", "cp %p /var/lib/postgresql/15/main_wal/")]
    [InlineData("cp %p /mnt/15-main/%f", "cp %p /mnt/15-main/%f")]
    [InlineData("/mnt/var/lib/postgresql/15/main/", "/mnt/var/lib/postgresql/15/main/")]
    public void Only_the_old_clusters_own_paths_change_in_its_settings(string old, string expected)
    {
        var plan = ReadGolden().Progress.Upgrade!;

        Assert.Equal(expected, new DebianClusters(plan.Old, plan.New).Converted(old));
    }

    [Theory]
    [InlineData("Upgrade", "Upgrading", "Done", "(pgraft upgrade --to 17, True)")]
    [InlineData("Upgrade", "Placing", null, "(pgraft upgrade --to 17, False)")]
    [InlineData("Upgrade", "Done", "Done", "")]
    [InlineData("Follow", "Done", null, "(pgraft upgrade HOST --token TOKEN, False)")]
    [InlineData("Follow", "Done", "Copying", "(pgraft upgrade HOST --token TOKEN, False)")]
    [InlineData("Follow", "Done", "Done", "")]
    [InlineData("Back", "Done", "Done", "(pgraft upgrade --back, False)")]
    [InlineData("Finish", "Preparing", "Done", "(pgraft upgrade --finish, False)")]
    public void The_status_learns_which_command_continues_and_whether_it_can_be_undone(
        string task, string stage, string? stageOfJoin, string expected)
    {
        var golden = ReadGolden();
        var plan = golden.Progress.Upgrade! with { Task = Enum.Parse<UpgradeTask>(task) };
        (golden with { Progress = golden.Progress with { Upgrade = plan } }).Enter(stage);

        var found = UpgradeOperation.FindUnfinished(
            new($"{_directory}/data", _directory),
            stageOfJoin is null ? null : new() { Verb = Join.Verb, Stage = stageOfJoin });

        Assert.Equal(expected, found is null ? "" : $"{(found.Command, found.CanUndo)}");
    }

    private Journal ReadGolden()
    {
        var server = new LocalServer($"{_directory}/data", _directory);
        Directory.CreateDirectory(Sides.DirectoryOf(server));
        File.Copy(Golden, $"{Sides.DirectoryOf(server)}/setup.json");
        return UpgradeOperation.Read(server)!;
    }
}

// A repository that fails between two questions of one command. Debian's pgBackRest then lists no
// backups and no databases, and still ends with 0.
using PgRaft.Cli.Data;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class UnreadableRepositoryTests
{
    private const string Label = "20270105-092724F";

    private static readonly StoredBackup Backup = new(Label, "full", default, 1, 0, 0, null);

    [Fact]
    public async Task An_unreadable_repository_is_not_taken_for_an_empty_one()
    {
        var tool = await PrepareToolAsync();
        Directory.CreateDirectory($"{tool.Directory}/backup/pgraft");
        File.WriteAllText($"{tool.Directory}/backup/pgraft/backup.info", "damaged\n");

        Action[] questions =
        [
            () => NewTablespaces.SavedIn(tool, Label),
            () => RepositoryCopy.RequireTablespaces(tool, Backup, []),
            () => OtherWriters.RequireFree(tool, local: null!),
            () => Catalog.Exists(tool),
        ];

        Assert.All(questions, ask => Assert.StartsWith(
            "the repository cannot be read: ", Assert.Throws<CommandException>(ask).Message));
    }

    [Fact]
    public async Task A_backup_that_has_gone_from_the_repository_is_named()
    {
        var tool = await PrepareToolAsync();

        var error = Assert.Throws<CommandException>(() => NewTablespaces.SavedIn(tool, Label));

        Assert.Equal($"backup {Label} is no longer in the repository", error.Message);
    }

    // The tool's directory is also its repository. A newer pgBackRest refuses to run as root.
    private static async Task<PgBackRest> PrepareToolAsync()
    {
        string home = await TestRun.NewDirectoryAsync("backrest");
        File.Copy(BackupToolTests.Program, $"{home}/real");
        File.WriteAllText($"{home}/pgbackrest.conf", $"[global]\nrepo1-path={home}\n");
        File.WriteAllText($"{home}/pgbackrest", $"""
            #!/bin/sh
            exec setpriv --reuid="$(stat -c %u {home})" {home}/real "$@"

            """);
        await Command.RunAsync("chmod", "a+x", $"{home}/pgbackrest");
        return new($"{home}/pgbackrest", home);
    }
}

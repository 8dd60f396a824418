// The postmaster has the program pgraft rewind and copy. That may be missing, or of another
// release; and it may run the administrator's command in place of pg_basebackup.
using System.Globalization;
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class RejoinProgramTests : ServerTest
{
    private const string Backup = "pg_basebackup -N -c fast -D %p -d";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    // As a package is removed or replaced under a running server, and between the task and a start.
    [Fact]
    public async Task Without_its_program_a_server_keeps_its_data_and_says_why()
    {
        string bin = await OtherCore.CopyAsync();
        string program = $"{bin}/pgraft";
        var cluster = await ManagedCluster.StartAsync(
            configure: s => s.BinDirectory = s.NodeId == 3 ? bin : s.BinDirectory);
        Keep(cluster.Servers);
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[3]);
        await standby.StopAsync();
        File.Move(program, $"{program}.real");
        await Command.TryRunAsServerUserAsync(
            "sh", "-c", "echo 'clone host=db1 port=5432' >\"$0/rejoin\"", standby.DirectoryBeside);

        await standby.StartAsync();
        await standby.WaitForLogAsync("is starting with its present data");
        await cluster.FollowedAsync(primary, Patience);
        Assert.True(await standby.ScalarAsync<bool>(
            "SELECT EXISTS (SELECT FROM pgraft.settings_check WHERE finding ~ 'not installed')"));
        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");
        await NotedAsync(primary, 3, "program .*/pgraft, .* cannot be run: No such file");

        await File.WriteAllTextAsync(
            $"{program}.other", "#!/bin/sh\nexec \"$0.real\" \"$1\" 2 \"$3\"\n",
            TestContext.Current.CancellationToken);
        await Command.RunAsync("install", $"{program}.other", program);
        await NotedAsync(primary, 3, "of another release");
        Assert.DoesNotContain("making this server", standby.Log(), StringComparison.Ordinal);

        File.Move($"{program}.real", program, overwrite: true);
        await cluster.FollowedAsync(primary, Patience);
    }

    [Fact]
    [Trait("Category", "versions")]
    public async Task Only_a_base_backup_of_this_database_is_taken_from_a_clone_command()
    {
        var cluster = await ManagedCluster.StartAsync(
            copyOptions: standby => [$"--waldir={ScatteredData.WalOf(standby)}"]);
        Keep(cluster.Servers);
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[2]);
        var stranger = await StrangerAsync();
        string other = $"{stranger.DataDirectory}/pg_wal";
        await ScatteredData.MakeStrangeAsync(standby);

        // Otherwise a copy of the primary would make up for the first mistake.
        string closed = $"{primary.DataDirectory}/closed";
        await Command.TryRunAsServerUserAsync("install", "-m0", "/dev/null", closed);
        string OfPrimary(string options) =>
            $"chmod 600 {closed}; {Backup} {options}; chmod 0 {closed}";
        (string Command, string Note)[] mistakes =
        [
            ("touch ran", "has no %p"),
            ("echo 'ERROR: no repository' %p; exit 7", "command: ERROR: no repository /.*copy$"),
            ($"{Backup} '{Standby.ConnectionTo(stranger)}'", "its system identifier is"),
            ($"{OfPrimary("%c")} && rm %p/backup_label", "lacks backup_label"),
            (OfPrimary("%c -X none"), "set restore_command"),
            ($"ln -s {other} %p/pg_wal", "has left links"),
        ];
        foreach (var (command, note) in mistakes)
        {
            await UseAsync(standby, command, isRunning: command != mistakes[0].Command);
            await NotedAsync(primary, 2, $"could not be copied: .*{note}");
        }

        Assert.NotEmpty(Directory.GetFiles(other));
        Assert.False(File.Exists($"{standby.DataDirectory}/ran"));
        Assert.DoesNotContain("(place)", standby.Log(), StringComparison.Ordinal);
        await UseAsync(standby, OfPrimary("\"%c\""), isRunning: true);
        await cluster.FollowedAsync(primary, Patience);
        Assert.Equal(["pgraft.2.1"], ScatteredData.OwnEntriesIn(ScatteredData.WalOf(standby)));

        File.Delete(closed);
        await ScatteredData.MakeStrangeAsync(standby);
        await UseAsync(standby, ": %p; exit 8", isRunning: false);
        await cluster.FollowedAsync(primary, Patience);
        Assert.Matches("so the primary is copied: .*8", standby.Log());
    }

    [Fact]
    public async Task What_a_clone_command_has_started_ends_with_the_program_or_the_postmaster()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var standby = cluster.Servers[2];
        string file = $"{standby.DirectoryBeside}/child";
        await ScatteredData.MakeStrangeAsync(standby);
        standby.Settings["pgraft.clone_command"] =
            $"': %p; nohup sleep 600 & echo $! $PPID >{file}.new; mv {file}.new {file}; wait'";
        var starting = standby.TryStartAsync();

        int[] first = await ProcessesAsync(file);
        ServerProcesses.Kill(first[1]);
        int[] second = await ProcessesAsync(file);
        Assert.True(ServerProcesses.HasEnded(first[0]));
        ServerProcesses.Kill(int.Parse(
            File.ReadLines($"{standby.DataDirectory}/postmaster.pid").First(),
            CultureInfo.InvariantCulture));

        await starting;
        await Poll.UntilAsync("all have ended", () => second.All(ServerProcesses.HasEnded));
    }

    private static async Task<int[]> ProcessesAsync(string file)
    {
        await Poll.UntilAsync("the command runs", () => File.Exists(file), Patience);
        string text = await File.ReadAllTextAsync(file);
        File.Delete(file);
        return [.. text.Split(' ').Select(pid => int.Parse(pid, CultureInfo.InvariantCulture))];
    }

    // A failure holds the next task back, unless its file is removed.
    private static async Task UseAsync(TestServer standby, string command, bool isRunning)
    {
        standby.Settings["pgraft.clone_command"] =
            $"'PATH={TestRun.BinDirectory}:$PATH; {command.Replace("'", "''")}'";
        await (isRunning ? standby.ReloadAsync() : standby.TryLaunchAsync());
        if (isRunning)
        {
            File.Delete($"{standby.DirectoryBeside}/rejoin.failed");
        }
    }

    private static Task<string> NotedAsync(TestServer primary, int nodeId, string pattern) =>
        Poll.UntilAsync(
            $"a note like {pattern}",
            () => primary.ScalarAsync<string>(
                "SELECT coalesce(note, '') FROM pgraft.cluster WHERE node_id = $1", nodeId),
            note => System.Text.RegularExpressions.Regex.IsMatch(note, pattern), Patience);

    private async Task<TestServer> StrangerAsync()
    {
        var stranger = await TestServer.CreateEmptyAsync(4);
        Keep(new TestCluster()).Adopt(stranger);
        await Command.RunPostgresAsync(
            "initdb", "-N", "-A", "trust", "-U", TestRun.SuperUser, "-D", stranger.DataDirectory);
        stranger.Settings["shared_preload_libraries"] = "''";
        await stranger.StartAsync();
        return stranger;
    }
}

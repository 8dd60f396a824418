// Changes of the backups' plan on real servers: the place, the times, the retention, and a second
// repository.
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class BackupChangeTests : BackupTest
{
    private static readonly string[] Setup = ["backup", "setup"];
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

    [Fact]
    public async Task A_refused_move_changes_nothing_and_a_new_primary_makes_up_a_missed_time()
    {
        var (sites, _) = await StartAsync(2, "archive_mode = on\n");
        var (first, second) = (sites[0], sites[1]);
        first.Deadline = Patience;
        foreach (var (line, status, text) in ((string, int, string)[])
            [
                ("[global:archive-push]\nresume=n", 2, "'resume'"), ("a=1\nb=2", 1, "'b'"),
                ("repo1-cipher-type=aes-256-cbc\nrepo1-cipher-pass=${PASS}", 2, "no variables"),
            ])
        {
            File.WriteAllText($"{first.Root}/options", line);
            await first.ExpectAsync(
                status, text,
                [.. Setup, "--repo", Repo, "--repo-options", $"{first.Root}/options"]);
        }

        await first.ExpectAsync(
            0, $"{Repo}, for 186 days, not encrypted",
            [
                .. Setup, "--repo", Repo, "--keep", "6 months", "--time-zone", "Asia/Tokyo",
                "--schedule", $"{DateTime.UtcNow.AddHours(9 - 1):HH:mm}",
            ]);

        // The second host cannot write, and then it sees another directory under the same name.
        string[] move = [.. Setup, "--repo", $"{Repo}.new"];
        File.Copy(Tool, $"{Tool}.real");

        // The first trial leaves its empty directories, as it does in some object stores.
        Intercept(
            $"*{second.Home}*archive-push*/trial-*) exit 1;; "
                + $"*repo-rm*--recurse*) find \"{Repo}.new\" -type f -delete; exit 0");
        await first.ExpectAsync(3, "node 2 does not reach", move);
        await first.ExpectAsync(3, "node 2 does not reach", move);
        await first.ExpectAsync(6, "does not reach the repository", "check");
        Intercept($"*{second.Home}/*/trial/*) set -- \"$@\" \"--repo1-path={Repo}\"");
        await first.ExpectAsync(3, "that another host has written", move);
        Intercept("nothing)");
        await InsertAsync(first, 2);
        Assert.Single(FilesIn(Repo, $"{await ArchiveAsync(first)}-*"));
        Assert.Empty(Directory.GetFileSystemEntries($"{Repo}.new"));
        Assert.Empty(FilesIn(Repo, "trial-*"));

        await first.AwaitAsync(0, "Node 2 is the primary", "switchover");
        await InsertAsync(second, 3);
        await AwaitScheduledAsync(second, "last_backup_at", "2 hours");
    }

    [Fact]
    public async Task A_second_repository_is_kept_like_the_first_and_outlives_it()
    {
        var site = (await StartAsync(1, "archive_mode = on\n")).Sites[0];
        site.Deadline = Patience;
        var (far, options) = ($"{Repo}.far", $"{site.Root}/pgbackrest.conf");
        File.WriteAllText(options, $"""
            [global]
            repo1-path={Repo}
            repo1-cipher-type=aes-256-cbc
            repo1-cipher-pass=made-up
            repo2-path={far}
            [global:archive-push]
            compress-level=2
            [shop]
            pg1-path=/elsewhere
            """);
        string printed = await site.ExpectAsync(
            0, $"{far}, for 14 days, not encrypted",
            [.. Setup, "--repo", Repo, "--repo-options", options, "--second-repo", far]);
        Assert.Contains($"{Repo}, for 14 days, encrypted with aes-256-cbc", printed);
        Assert.Contains("line 9 pg1-path", printed);
        await site.ExpectAsync(0, "; next at", [.. Setup, "--schedule", "@daily", "--check"]);
        string[] list = ["backup", "list", "--repo"];
        await site.ExpectAsync(1, "needs its passphrase", [.. list, Repo]);
        File.WriteAllText(options, $"repo1-path={Repo}\n");
        await site.ExpectAsync(2, "name one place", [.. list, far, "--repo-options", options]);

        // After a week, the schedule makes a full backup, and only where one is due.
        await AgeAsync(far, days: 8);
        await AwaitScheduledAsync(site, "second_last_backup_at", "8 days");
        await AgeAsync(far, days: 4);
        await site.ExpectAsync(0, "deleted for good", [.. Setup, "--keep", "3d", "--check"]);
        Assert.Equal((1, 2), (BackupsIn(Repo), BackupsIn(far)));
        await site.AwaitAsync(0, $"1 of 2 backups in {far}", [.. Setup, "--keep", "3d"]);
        Assert.Equal((1, 1), (BackupsIn(Repo), BackupsIn(far)));

        Array.ForEach(FilesIn(Repo, "archive.info*"), File.Delete);
        await InsertAsync(site, 2);
        await site.ExpectAsync(1, "Put that file back", Setup);
        await site.AwaitAsync(1, "keep only the other one", "restore", "--to", "1s ago");
        await site.ExpectAsync(0, "get a gap", [.. Setup, "--archive-overflow", "gap"]);
        await site.ExpectAsync(6, "has lost archive/pgraft/archive.info", "check");
        await site.AwaitAsync(1, "in the second repository is complete", "backup");
        var spare = await NewHostAsync();
        await spare.ExpectAsync(0, "incr", "backup", "list", "--repo", far);
        await spare.ExpectAsync(0, "", "restore", "--copy", "--repo", far);
        Assert.Equal("1\n2", await RowsOfCopyAsync(spare));

        await site.AwaitAsync(
            0, $"Backups in {far}", [.. Setup, "--repo", far, "--second-repo", "none"]);
        await InsertAsync(site, 3);
        await ArchiveAsync(site);
    }

    private static Task<string> RowsOfCopyAsync(Site copy) =>
        Moments.ReadCopyAsync(copy, "TABLE t");

    private static string[] FilesIn(string repo, string pattern) =>
        Directory.GetFiles($"{repo}/archive", pattern, SearchOption.AllDirectories);

    private static int BackupsIn(string repo) =>
        Directory.GetDirectories($"{repo}/backup/pgraft", "2*").Length;

    // Makes the recorded backup older, and waits until the schedule has made another.
    private static async Task AwaitScheduledAsync(Site primary, string result, string age)
    {
        const string Plan = "FROM pgraft.get_records('backup/plan', true)";
        await primary.SqlAsync($"""
            SELECT pgraft.set_record(name, NULL, (value::jsonb
                || jsonb_build_object('{result}', now() - interval '{age}'))::text, NULL) {Plan}
            """);
        await Poll.UntilAsync(
            "the schedule has made a backup",
            () => primary.SqlAsync($"""
                SELECT (value::json->>'{result}')::timestamptz > now() - interval '30 min' {Plan}
                WHERE pgraft.inspect_host() IS NOT NULL
                """),
            answer => answer == "t", Patience);
    }

    // Moves the backups into the past. The index's checksum is the SHA-1 of its content as JSON.
    private static async Task AgeAsync(string repo, int days)
    {
        string file = $"{repo}/backup/pgraft/backup.info";
        string text = Regex.Replace(
            File.ReadAllText(file), "(?<=\"backup-timestamp-st(art|op)\":)[0-9]+",
            time => $"{long.Parse(time.Value, null) - (days * 86_400)}");
        text = text[..text.LastIndexOf("[backrest]", StringComparison.Ordinal)];
        var sections = text.Trim().Split("\n\n").Select(section => section.Split('\n')).Select(
            lines => $"\"{lines[0][1..^1]}\":{{" + string.Join(',', lines[1..]
                .Select(line => line.Split('=', 2)).Select(p => $"\"{p[0]}\":{p[1]}")) + "}");
        string sum = await Command.RunAsync(
            "sh", "-c", "printf %s \"$0\" | sha1sum", $"{{{string.Join(',', sections)}}}");
        File.WriteAllText(file, $"{text}[backrest]\nbackrest-checksum=\"{sum[..40]}\"\n");
    }
}

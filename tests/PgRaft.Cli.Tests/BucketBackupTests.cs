// Backups in a bucket of S3, with TLS and keys.
// The command and the file of options are those of the manual.
using PgRaft.Cluster.Tests.Docs;

namespace PgRaft.Cli.Tests;

[Trait("Category", "long")]
public sealed class BucketBackupTests : BackupTest
{
    private const string Secret = TestBucket.Secret;

    [Fact]
    public async Task An_encrypted_bucket_and_its_options_are_enough_on_an_empty_host()
    {
        await using var bucket = await TestBucket.StartAsync();
        await BackUpAndRestoreAsync(bucket.Home, bucket.Port);
    }

    private async Task BackUpAndRestoreAsync(string home, int port)
    {
        var blocks = new DocPage("docs/recover/backups.md").Blocks.ToList();
        int shown = blocks.FindIndex(block => block.Kind == "sh bucket");
        string ofPage = blocks[shown - 1].Text.Replace("s3.example.com", "127.0.0.1")
            .Replace("=KEY", "=pgraft").Replace("=SECRET", $"={Secret}")
            .Replace("=PASSPHRASE", "=a passphrase");
        string options = $"""
            {ofPage}
            repo1-storage-port={port}
            repo1-storage-ca-file={home}/s3.crt
            repo1-s3-uri-style=path
            repo1-s3-key-type=shared
            repo1-bundle=y
            """;
        File.WriteAllText($"{home}/right.conf", options);
        File.WriteAllText($"{home}/wrong.conf", options.Replace(Secret, "another-secret"));
        string[] setup = blocks[shown].Text.Replace("sudo pgraft ", "")
            .Replace("s3.conf", $"{home}/right.conf").Split(' ');
        string[] repo = setup[2..];
        var (sites, _) = await StartAsync(2, "archive_mode = on\n");

        await sites[0].ExpectAsync(1, "403", [.. setup[..^1], $"{home}/wrong.conf"]);
        File.Copy(Tool, $"{Tool}.real");
        Intercept($"*{sites[1].Home}*archive-push*/trial-*) exit 1");
        await sites[0].ExpectAsync(3, "node 2 does not reach", setup);
        Intercept("nothing)");
        await sites[0].ExpectAsync(0, "node 2 reaches it", setup);
        await sites[0].AwaitAsync(0, "Node 2 is the primary", "switchover");
        await InsertAsync(sites[1], 2);
        await sites[1].AwaitAsync(0, "is complete", "backup");
        await InsertAsync(sites[1], 3);
        await ArchiveAsync(sites[1]);
        await Task.WhenAll(sites.Select(site => site.CrashAsync()));

        var spare = await NewUnusedHostAsync();
        var listed = await spare.JsonAsync(["backup", "list", .. repo]);
        Assert.Equal(2, listed["backups"]!.AsArray().Count);
        string printed = await spare.ExpectAsync(
            0, "this server alone", ["restore", "--take-over", .. repo, .. spare.Init[1..]]);

        await InsertAsync(spare, 4);
        Assert.Equal("1 2 3 4", await RowsAsync(spare));
        await ArchiveAsync(spare);
        Assert.DoesNotContain(Secret, printed + File.ReadAllText($"{sites[0].Root}/log"));
    }
}

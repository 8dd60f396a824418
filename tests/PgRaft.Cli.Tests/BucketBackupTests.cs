// Backups in a bucket of S3, which SeaweedFS serves on the loopback address, with TLS and keys.
// The command and the file of options are those of the manual.
using System.Diagnostics;
using System.Net.Sockets;
using PgRaft.Cluster.Tests.Docs;

namespace PgRaft.Cli.Tests;

[Trait("Category", "long")]
public sealed class BucketBackupTests : BackupTest
{
    private const string Secret = "the-secret-of-this-test";

    private const string Identities = $$"""
        {"identities": [{"name": "pgraft", "actions": ["Admin", "Read", "Write", "List"],
            "credentials": [{"accessKey": "pgraft", "secretKey": "{{Secret}}"}]}]}
        """;

    private static readonly string[] PortOptions =
    [
        "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port",
        "filer.port.grpc", "s3.port", "s3.port.grpc", "s3.port.https",
    ];

    [Fact]
    public async Task An_encrypted_bucket_and_its_options_are_enough_on_an_empty_host()
    {
        string home = await TestRun.NewDirectoryAsync("s3");
        var ports = PortOptions.ToDictionary(option => option, _ => Ports.Next());
        using var server = await StartServerAsync(home, ports);
        try
        {
            await CreateBucketAsync(ports);
            await BackUpAndRestoreAsync(home, ports["s3.port.https"]);
        }
        finally
        {
            server.Kill();
        }
    }

    private static async Task<Process> StartServerAsync(string home, Dictionary<string, int> ports)
    {
        string program = $"{TestRun.Top}/artifacts/tools/seaweedfs/bin/weed";
        Assert.True(File.Exists(program), "SeaweedFS is missing: run build/test-tools.sh long");
        File.WriteAllText($"{home}/s3.json", Identities);

        // pgBackRest 2.45 compares an address only with the names of a certificate.
        await Command.RunAsync(
            "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "1", "-subj",
            "/CN=127.0.0.1", "-addext", "subjectAltName=DNS:127.0.0.1,IP:127.0.0.1", "-keyout",
            $"{home}/s3.key", "-out", $"{home}/s3.crt");
        return Process.Start(
            "sh",
            [
                "-c", "cd \"$0\"; exec \"$@\" >log 2>&1", home, program, "server", $"-dir={home}",
                "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
                "-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=20", "-s3",
                "-s3.port.iceberg=0", $"-s3.config={home}/s3.json", $"-s3.cert.file={home}/s3.crt",
                $"-s3.key.file={home}/s3.key", $"-filer.localSocket={home}/filer.sock",
                $"-s3.localSocket={home}/s3.sock", .. ports.Select(p => $"-{p.Key}={p.Value}"),
            ]);
    }

    // A bucket is a directory of its file server.
    private static async Task CreateBucketAsync(Dictionary<string, int> ports)
    {
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        var bucket = new Uri($"http://127.0.0.1:{ports["filer.port"]}/buckets/backups/");
        await Poll.UntilAsync(
            "the bucket is made",
            async () =>
            {
                try
                {
                    using var serves = new TcpClient("127.0.0.1", ports["s3.port.https"]);
                    using var answer = await client.PostAsync(bucket, null);
                    return answer.IsSuccessStatusCode;
                }
                catch (Exception e) when (e is HttpRequestException or SocketException)
                {
                    return false;
                }
            },
            TimeSpan.FromSeconds(120));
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

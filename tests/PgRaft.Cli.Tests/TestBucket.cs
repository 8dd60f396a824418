// A bucket of S3 named "backups", which SeaweedFS serves on the loopback address, with TLS and
// keys.
// Threading: one test. Failure: an assertion.
using System.Diagnostics;
using System.Net.Sockets;

namespace PgRaft.Cli.Tests;

internal sealed record TestBucket(string Home, int Port, Process Server) : IAsyncDisposable
{
    public const string Secret = "the-secret-of-this-test";

    private const string Identities = $$"""
        {"identities": [{"name": "pgraft", "actions": ["Admin", "Read", "Write", "List"],
            "credentials": [{"accessKey": "pgraft", "secretKey": "{{Secret}}"}]}]}
        """;

    private static readonly string[] PortOptions =
    [
        "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port",
        "filer.port.grpc", "s3.port", "s3.port.grpc", "s3.port.https",
    ];

    public static async Task<TestBucket> StartAsync()
    {
        string home = await TestRun.NewDirectoryAsync("bucket");
        var ports = PortOptions.ToDictionary(option => option, _ => Ports.Next());
        var server = await StartServerAsync(home, ports);
        try
        {
            await CreateBucketAsync(ports);
            return new(home, ports["s3.port.https"], server);
        }
        catch
        {
            server.Kill();
            throw;
        }
    }

    /// <summary>Writes a file for --repo-options, with encryption, and returns its path.</summary>
    public string WriteOptions()
    {
        File.WriteAllText($"{Home}/s3.conf", $"""
            repo1-s3-endpoint=127.0.0.1
            repo1-s3-region=eu-1
            repo1-s3-key=pgraft
            repo1-s3-key-secret={Secret}
            repo1-s3-uri-style=path
            repo1-storage-port={Port}
            repo1-storage-ca-file={Home}/s3.crt
            repo1-cipher-type=aes-256-cbc
            repo1-cipher-pass=a passphrase
            """);
        return $"{Home}/s3.conf";
    }

    public async ValueTask DisposeAsync()
    {
        Server.Kill();
        await Server.WaitForExitAsync();
        Server.Dispose();
    }

    private static async Task<Process> StartServerAsync(string home, Dictionary<string, int> ports)
    {
        string program = $"{TestRun.Top}/artifacts/tools/weed/bin/weed";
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
}

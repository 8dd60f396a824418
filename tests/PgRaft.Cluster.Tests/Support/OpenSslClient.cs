// An encrypted connection to a server through "openssl s_client", which can change its key when a
// test says so. What is sent must not begin with one of its commands: Q, R, K or k.
//
// Threading: one task. Failure: what does not happen in time throws.
using System.Diagnostics;

namespace PgRaft.Cluster.Tests.Support;

internal sealed class OpenSslClient(TestServer server) : IAsyncDisposable
{
    private readonly Process _process = Process.Start(new ProcessStartInfo(
        "openssl",
        [
            "s_client", "-quiet", "-no_ign_eof", "-tls1_3", "-starttls", "postgres",
            "-connect", $"{server.Place.Address}:{server.Port}",
        ])
    {
        RedirectStandardInput = true,
        RedirectStandardOutput = true,
        RedirectStandardError = true,
    })!;

    public Stream Input => _process.StandardInput.BaseStream;

    public Stream Output => _process.StandardOutput.BaseStream;

    public async Task UpdateKeyAsync()
    {
        await Input.WriteAsync("k\n"u8.ToArray());
        while (await _process.StandardError.ReadLineAsync().InTimeAsync() is var line
            and not "KEYUPDATE")
        {
            Assert.NotNull(line);
        }
    }

    public async ValueTask DisposeAsync()
    {
        _process.Kill();
        await _process.WaitForExitAsync();
        _process.Dispose();
    }
}

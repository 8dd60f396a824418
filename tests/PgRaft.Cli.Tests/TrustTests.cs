// Who may join, whom a new host believes, and an authority of the user's.
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class TrustTests : ProgramTest
{
    [Fact]
    public async Task A_token_that_is_wrong_revoked_or_expired_changes_nothing()
    {
        var (first, invitation) = await NewClusterAsync();
        var brief = await first.JsonAsync("token", "--ttl", "1s");
        var second = await NewSiteAsync();
        string token = (string)invitation["token"]!;

        await second.ExpectAsync(
            3, "does not accept the token", "join", $"{invitation["host"]}", "--token",
            token[..9] + new string('0', 64));
        await first.ExpectAsync(0, token[..8], "token", "--list");
        await first.ExpectAsync(0, "revoked", "token", "--revoke", token);
        await first.AwaitAsync(0, "No token is valid", "token", "--list");
        await second.ExpectAsync(3, "does not accept the token", second.Join(brief));

        // Without its role, the next line of pg_hba.conf trusts it, and so proves nothing.
        await second.ExpectAsync(4, "accepts this token", second.Join(invitation));
        await first.ExpectAsync(2, "30 days", "token", "--ttl", "5 weeks");

        Assert.Empty(Directory.GetFileSystemEntries(second.Root));
        var late = await Assert.ThrowsAsync<InvalidOperationException>(() => first.SqlAsync(
            $"SET SESSION AUTHORIZATION pgraft_token_{((string)brief["token"]!)[..8]}; "
                + "SELECT pgraft.enroll()"));
        Assert.Contains("no valid token", late.Message);
        Assert.DoesNotContain(token[9..], File.ReadAllText($"{first.Root}/log"));
    }

    [Fact]
    public async Task A_server_that_does_not_prove_the_token_is_not_believed()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await NewSiteAsync();

        foreach (string method in (string[])["trust", "password"])
        {
            File.WriteAllText(
                $"{first.Data}/pg_hba.conf", $"host all,replication all 127.0.0.1/32 {method}\n");
            await first.PgCtlAsync("restart");

            await second.ExpectAsync(
                4, "accepts this token", second.Join(invitation));
        }
    }

    [Fact]
    public async Task Only_a_database_that_was_never_used_is_replaced_unasked()
    {
        var (first, invitation) = await NewClusterAsync();
        var (used, fresh) = (await NewSiteAsync(), await NewSiteAsync());
        await used.CreateDatabaseAsync(mark: 2);
        await fresh.CreateDatabaseAsync(mark: null);

        await used.ExpectAsync(3, "--replace", used.Join(invitation));
        Assert.Equal("2", await used.SqlAsync("TABLE t"));
        await used.CrashAsync();
        File.Delete($"{used.Data}/PG_VERSION");
        await used.ExpectAsync(3, "is no data directory", [.. used.Join(invitation), "--replace"]);
        await fresh.ExpectAsync(0, "tolerate no failure", fresh.Join(invitation));
        await first.ExpectAsync(0, "Node 1 has joined", [.. first.Join(invitation), "--replace"]);
        Assert.Empty(first.OldData);
    }

    [Fact]
    public async Task An_outside_authority_is_used_and_a_failed_start_is_taken_back()
    {
        var (first, second) = (await NewSiteAsync(), await NewSiteAsync());
        await first.CreateDatabaseAsync();
        string before = first.Configuration();
        using var authority = new CertificateAuthority("company", days: 1000);
        using var another = new CertificateAuthority("another");
        File.WriteAllText($"{first.Root}/ca", authority.Pem);
        string[] init =
            [.. first.Init, "--ca-file", $"{first.Root}/ca", .. await IssueAsync(first, authority)];

        await Command.RunAsync("chmod", "644", $"{first.Root}/key");
        await first.ExpectAsync(1, "old configuration again", init);
        Assert.Equal(("1", before), (await first.SqlAsync("TABLE t"), first.Configuration()));
        await Command.RunAsync("chmod", "600", $"{first.Root}/key");
        string[] join = second.Join(await first.JsonAsync(init));

        await second.ExpectAsync(2, "--cert-file", join);
        await second.ExpectAsync(
            2, "not signed by", [.. join, .. await IssueAsync(second, another)]);
        await second.ExpectAsync(
            2, "is not for 127.0.0.1",
            [.. join, .. await IssueAsync(second, authority, "127.0.0.2")]);
        await second.ExpectAsync(
            0, "has joined", [.. join, .. await IssueAsync(second, authority)]);
        Assert.Empty(Directory.GetFiles(second.Home, "*.key"));
    }

    [Fact]
    public async Task A_member_renews_the_certificate_that_the_program_has_made()
    {
        var (first, invitation) = await NewClusterAsync();
        using var signer = X509Certificate2.CreateFromPemFile(
            $"{first.Home}/authority.crt", $"{first.Home}/authority.key");
        using var own = X509CertificateLoader.LoadCertificateFromFile($"{first.Home}/member.crt");
        var request =
            new CertificateRequest(own.SubjectName, own.PublicKey, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(own.Extensions[0]);
        using var expired = request.Create(signer, own.NotBefore, own.NotBefore.AddHours(12), [1]);
        File.WriteAllText($"{first.Home}/member.crt", expired.ExportCertificatePem());

        await first.PgCtlAsync("restart");

        await first.AwaitAsync(6, "node 1 takes writes", "status");
        await JoinAsync(invitation);
        Assert.Contains("[213]", File.ReadAllText($"{first.Root}/log"));
    }

    private static async Task<string[]> IssueAsync(
        Site site, CertificateAuthority authority, string address = "127.0.0.1")
    {
        var (certificate, key) =
            authority.Issue(new() { KeyKind = "rsa", Address = address, Until = 99 });
        File.WriteAllText($"{site.Root}/crt", certificate);
        File.WriteAllText($"{site.Root}/key", key);
        File.SetUnixFileMode($"{site.Root}/key", UnixFileMode.UserRead | UnixFileMode.UserWrite);
        await Command.GiveToServerUserAsync($"{site.Root}/key");
        return ["--cert-file", $"{site.Root}/crt", "--key-file", $"{site.Root}/key"];
    }
}

// What a pooler reads, without a server.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;
using PgRaft.Cli.Services;

namespace PgRaft.Cli.Tests;

public sealed class PoolerInputTests
{
    [Fact]
    public async Task The_settings_of_release_1_3_are_read_and_written_as_they_were()
    {
        string golden = $"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/pooler_v1.conf";
        string home = await TestRun.NewDirectoryAsync("p");
        File.Copy(golden, $"{home}/pooler.conf");

        var settings = PoolerSettings.Read(home);
        settings.Write(home);

        Assert.Equal(
            ("10.0.1.20:6432", "/etc/ssl/it's.crt"),
            ($"{settings.Endpoint}", settings.AuthorityFile));
        Assert.Equal(File.ReadAllText(golden), File.ReadAllText($"{home}/pooler.conf"));
    }

    [Fact]
    public void No_name_hides_a_database_or_adds_a_line_to_the_users()
    {
        string v = ReplicationLogin.VerifierOfNobody();

        // The users are "app", "a\nb" and "pgbouncer".
        var logins = PoolerLogins.Of("", JsonNode.Parse($$"""
            {
                "users": { "617070": "{{v}}", "610a62": "{{v}}", "7067626f756e636572": "{{v}}" },
                "databases": ["shop", "shop_standby", "{{new string('x', 56)}}"], "authority": []
            }
            """)!);

        Assert.Equal(["app"], logins.Verifiers.Keys);
        Assert.Equal(["shop_standby_standby"], logins.StandbyNames.Keys);
    }

    [Theory]
    [InlineData(16, 32, true)]
    [InlineData(17, 32, true)]
    [InlineData(96, 32, true)]
    [InlineData(1800, 32, false)]
    [InlineData(16, 31, false)]
    public void Only_a_verifier_that_PgBouncer_can_read_is_taken(int salt, int key, bool isTaken)
    {
        static string Zeros(int bytes) => Convert.ToBase64String(new byte[bytes]);

        var logins = PoolerLogins.Of("", JsonNode.Parse($$"""
            {
                "users": { "61": "SCRAM-SHA-256$1:{{Zeros(salt)}}${{Zeros(key)}}:{{Zeros(key)}}" },
                "databases": [], "authority": []
            }
            """)!);

        Assert.Equal(isTaken, logins.Verifiers.ContainsKey("a"));
    }

    [Theory]
    [InlineData(null, 5)]
    [InlineData("0", 0)]
    [InlineData("1m", 60)]
    public void A_change_waits_as_long_as_it_is_told(string? text, int seconds) =>
        Assert.Equal(TimeSpan.FromSeconds(seconds), PlannedChange.ParseLimit(text));

    [Fact]
    public void A_change_waits_for_at_most_a_minute() => Assert.Equal(
        ExitCode.Usage,
        Assert.Throws<CommandException>(() => PlannedChange.ParseLimit("61s")).Code);
}

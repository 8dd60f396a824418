// The strings of "pgraft uri" fit what a pooler's PgBouncer really does, and work unchanged.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class PooledStringTests : PoolerTest
{
    // Each client commits ten times. JDBC names a statement at its fifth use.
    private const string Schema = $"""
        ALTER ROLE {Client.User} PASSWORD '{Client.Password}';
        CREATE TABLE written (driver text);
        CREATE FUNCTION write(driver text) RETURNS boolean LANGUAGE sql AS $$
            INSERT INTO written VALUES (driver);
            SELECT count(*) % 10 <> 0 FROM written $$
        """;

    [Fact]
    public async Task Clients_leave_no_prepared_statement_where_the_pooler_would_mix_them_up()
    {
        await NewClusterOfAsync([await NewSiteAsync()]);
        var (site, pooler) = (Sites[0], await NewPoolerAsync());
        await site.SqlAsync(Schema);

        var joined = await pooler.JoinAsync([.. Join, "--pool-mode", "transaction"]);

        Expect(0, "has joined", joined);
        bool mixes = !TestPooler.HasPreparedStatements;
        Assert.Equal(mixes, joined.Output.Contains("loses commits"));
        await AwaitPoolingAsync($"transaction|{(mixes ? 'f' : 't')}");
        Assert.Equal(mixes, (await site.JsonAsync("uri"))["warning"] is not null);
        foreach (string driver in (string[])["jdbc", "postgres.js"])
        {
            await using var client = new Client(driver, []);
            string text = await StringAsync(driver);
            Assert.Equal("10", await client.AskAsync("write", text));
            Assert.Equal("10", await client.AskAsync("write", text));
        }

        Assert.Equal("40", await site.SqlAsync("SELECT count(*) FROM written"));
        var settings = pooler.SettingsFor();
        settings.Password = Client.Password;
        await using var next = await TestServer.OpenAsync(settings.ConnectionString);
        Assert.Equal(
            mixes, await next.ScalarAsync<bool>("SELECT count(*) = 0 FROM pg_prepared_statements"));

        File.WriteAllText($"{pooler.Directory}/local.ini", "pool_mode = session\n");
        await Command.RunAsync("sh", "-c", $"kill -HUP {pooler.Pid}");
        await AwaitPoolingAsync("session|t");
        Assert.DoesNotContain("prepare", await StringAsync("jdbc"));
    }

    private async Task<string> StringAsync(string driver) =>
        (string)(await Sites[0].JsonAsync("uri", "--for", driver))["uri"]!;

    private Task<string> AwaitPoolingAsync(string row) => Poll.UntilAsync(
        row, () => Sites[0].SqlAsync("SELECT pool_mode, keeps_prepared FROM pgraft.poolers"),
        answer => answer == row);
}

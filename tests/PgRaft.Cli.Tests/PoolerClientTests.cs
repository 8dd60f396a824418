// A pooler in transaction mode gives its clients what a server would. The checks share one cluster,
// whose servers have one port, as real hosts do.
using Npgsql;
using PgRaft.Cli.Services;

namespace PgRaft.Cli.Tests;

public sealed class PoolerClientTests : PoolerTest
{
    private const string Reads = "postgres_standby";
    private const string Sessions = "postgres_session";
    private const string Current = "pgraft.read_consistency=current";

    private TestPooler _pooler = null!;

    [Fact]
    [Trait("Category", "slow")]
    public Task Clients_get_what_a_server_would_give_them() => RunAsync(pgBouncer: null);

    [Fact]
    [Trait("Category", "long")]
    public async Task So_do_those_of_the_newest_PgBouncer() =>
        await RunAsync(await TestPooler.CopyNewestAsync());

    private async Task RunAsync(string? pgBouncer)
    {
        await NewClusterOfAsync(await NewHostsAsync());
        await Sites[0].SqlAsync("SELECT pgraft_configure_failover(failover_after => '20 s')");
        _pooler = await NewPoolerAsync();
        _pooler.PgBouncerDirectory = pgBouncer;
        var joined = await _pooler.JoinAsync([.. Join, "--pool-mode", "transaction"]);
        Expect(0, "has joined", joined);
        bool tracks = !joined.Output.Contains("refuses start-up parameters");

        await ReadsAreSpreadAsync();
        await TheServerReportsWhatPgBouncerTracksAsync();
        await ADumpLeavesNothingBehindAsync();
        await (tracks ? SettingsStayWithTheirClientAsync() : LostSettingsAreRefusedAsync());
        await CurrentReadsAreNeverStaleAsync();
        await ServersOfTheLastReleaseGetNoReadsAsync();
        await OldLoginsEndAsync();
        await OwnSettingsAreMergedAsync();
        await ASessionDelaysNoSwitchoverAsync();
    }

    private Task<CommandResult> ToolAsync(string tool, string database, params string[] options) =>
        Command.TryRunAsync(
            $"{TestRun.BinDirectory}/{tool}",
            [
                $"host={_pooler.Address} port={_pooler.Port} user={TestPooler.User} "
                    + $"password='{TestPooler.Password}' dbname={database}",
                .. options,
            ]);

    private async Task<string> SqlAsync(string database, params string[] statements) =>
        (await ToolAsync("psql", database, ["-qAtX", .. statements.Select(sql => $"-c{sql}")]))
            .Output.Trim();

    private Task<string> AwaitAsync(string text, string database, params string[] statements) =>
        Poll.UntilAsync(text, () => SqlAsync(database, statements), got => got.Contains(text));

    private Task<string> ReadsAreSpreadAsync() => Poll.UntilAsync(
        "two readers are on both standbys",
        async () =>
        {
            await using var first = await _pooler.OpenAsync(Reads);
            await using var second = await _pooler.OpenAsync(Reads);
            return await first.ScalarAsync<string>($"BEGIN; {Node}")
                + await second.ScalarAsync<string>($"BEGIN; {Node}");
        },
        nodes => nodes is "23" or "32");

    // PgBouncer would accept and drop a setting that is missing in the server's list.
    private async Task TheServerReportsWhatPgBouncerTracksAsync()
    {
        var settings = _pooler.SettingsFor();
        (settings.Host, settings.Port) = (Sites[0].Address, Sites[0].Port);
        await using var direct = await TestServer.OpenAsync(settings.ConnectionString);
        await direct.ExecuteAsync("SET pgraft_pooler.tracked = usual");
        Assert.Equal(
            ["pgraft.read_consistency"],
            PooledNames.AlwaysTracked.Except([.. direct.PostgresParameters.Keys, "search_path"]));
    }

    // The second dump would meet the statements that the first has prepared.
    private async Task ADumpLeavesNothingBehindAsync()
    {
        await Sites[0].SqlAsync("CREATE FUNCTION one() RETURNS integer RETURN 1");
        foreach (string name in (string[])["postgres", "postgres", Sessions])
        {
            Expect(0, "CREATE FUNCTION public.one()", await ToolAsync("pg_dump", name, "-s"));
            Assert.Equal("1\non", await SqlAsync("postgres", "SELECT one()", "SHOW row_security"));
        }

        // pg_dump ends within a transaction, so PgBouncer closes its connection in any case.
        Expect(0, "", await ToolAsync("clusterdb", "postgres"));
        await Poll.UntilAsync(
            "the tool's connection is not kept for other clients",
            () => Sites[0].SqlAsync(
                "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'clusterdb'"),
            count => count == "0");
    }

    private async Task SettingsStayWithTheirClientAsync()
    {
        const string Options = "options='-c statement_timeout=77000 -c search_path=a,b'";
        const string Show = "SELECT current_setting('statement_timeout'), "
            + "current_setting('search_path'), current_setting('lock_timeout')";
        foreach (string name in (string[])["postgres", Sessions])
        {
            Assert.Equal(
                $"77s|a, b|5s\n77s|a, b|{(name == Sessions ? "0" : "5s")}",
                await SqlAsync(
                    $"{name} {Options}", "SET lock_timeout = 5000", Show, "DISCARD ALL", Show));
            Assert.Equal("0|\"$user\", public|0", await SqlAsync(name, Show));
        }

        Assert.Contains("unsupported", await SqlAsync("postgres options='-c geqo=off'", Show));
        await IsNeverStaleAsync($"{Reads} options='-c {Current}'", "DISCARD ALL");
        Assert.Equal("off", await SqlAsync(Reads, "SHOW pgraft.read_consistency"));
    }

    private async Task LostSettingsAreRefusedAsync()
    {
        Assert.Contains("unsupported", await SqlAsync($"{Reads} options='-c {Current}'", Node));
        Assert.Contains("cannot keep", await SqlAsync(Reads, $"SET {Current}"));
        Assert.Equal("", await SqlAsync(Reads, "BEGIN", $"SET LOCAL {Current}", "COMMIT"));
    }

    private Task<string[]> ReplayAsync(string verb) =>
        Task.WhenAll(Sites[1..].Select(site => site.SqlAsync($"SELECT pg_wal_replay_{verb}()")));

    // The pooler makes a new connection before the standbys have the role's setting.
    private async Task CurrentReadsAreNeverStaleAsync()
    {
        string Renewal() => File.ReadAllText($"{_pooler.Directory}/pgbouncer.ini").Split('*')[1];

        string before = Renewal();
        await ReplayAsync("pause");
        var altered = Sites[0].SqlAsync(
            $"SET pgraft.request_timeout = '50s'; ALTER ROLE app SET {Current}");
        await Poll.UntilAsync("connections are replaced", () => Renewal() != before);
        await SqlAsync(Reads, Node);
        await ReplayAsync("resume");
        await altered;

        await AwaitAsync("current", Reads, "SHOW pgraft.read_consistency");
        await IsNeverStaleAsync(Reads);
    }

    // The reader gets the row only if the pooler has meanwhile sent it to the primary.
    private async Task IsNeverStaleAsync(string database, params string[] first)
    {
        await ReadsAreSpreadAsync();
        await ReplayAsync("pause");
        string row = await Sites[0].SqlAsync("INSERT INTO t SELECT max(i) + 1 FROM t RETURNING i");
        string[] reading = [.. first, $"SELECT 'found' FROM t WHERE i = {row}"];

        Assert.Matches("could not catch up|found", await SqlAsync(database, reading));

        await ReplayAsync("resume");
        await AwaitAsync("found", database, reading);
    }

    // The library of 1.3 lacks this function. A change of a role makes the pooler ask again.
    private async Task ServersOfTheLastReleaseGetNoReadsAsync()
    {
        await ReadsAreSpreadAsync();
        await Sites[0].SqlAsync("ALTER FUNCTION pgraft.hear_pooler RENAME TO gone; CREATE ROLE r");
        await Poll.UntilAsync("the primary is read", () => SqlAsync(Reads, Node), n => n == "1");
        await Sites[0].SqlAsync("ALTER FUNCTION pgraft.gone RENAME TO hear_pooler");
        await ReadsAreSpreadAsync();
    }

    private async Task OldLoginsEndAsync()
    {
        await Sites[0].SqlAsync("CREATE DATABASE trial OWNER app");
        await AwaitAsync("trial!", "trial_session", "SELECT current_database() || '!'");
        Assert.Equal("1", await SqlAsync("trial", Node));
        Assert.Equal("", await SqlAsync("postgres", "DROP DATABASE trial"));
        await AwaitAsync("\"trial_session\" does not exist", "trial_session", Node);
        Assert.DoesNotContain("dropping database", File.ReadAllText(_pooler.LogFile));

        Assert.Equal("1", await SqlAsync("template1_session", Node));
        await Sites[0].ExpectAsync(
            0, "", "hba", "add", "host template1 app all reject", "--before=1");
        await AwaitAsync("rejects connection", "template1_session", Node);

        await Sites[0].SqlAsync("SET password_encryption = md5; CREATE USER legacy PASSWORD 'x'");
        Assert.Contains(
            "MD5 hash cannot use a pooler: legacy\n",
            (await Sites[0].TryRunAsync(["check"])).Output);
    }

    private async Task ReloadAsync(string text, string logged)
    {
        File.WriteAllText($"{_pooler.Directory}/local.ini", text);
        await Command.RunAsync("sh", "-c", $"kill -HUP {_pooler.Pid}");
        await Poll.UntilAsync(logged, () => File.ReadAllText(_pooler.LogFile).Contains(logged));
    }

    private async Task OwnSettingsAreMergedAsync()
    {
        File.WriteAllText(
            $"{_pooler.Directory}/rules",
            $"host {Reads} all 127.0.0.0/8 reject\nhost all all 127.0.0.0/8 scram-sha-256\n");

        // These are the longest name and the longest query that a connection can begin with.
        string longest = new('d', 55);
        string query = "SELECT".PadRight(PooledNames.MostOwnBytes - 1) + "1";
        await Sites[0].SqlAsync($"CREATE DATABASE {longest}");
        await ReloadAsync($"[databases]\nx = connect_query='{query}1'\n", "has room for");
        await ReloadAsync(
            $"[databases]\nother = dbname=postgres\n{Sessions} =\n"
                + $"{longest}_session = pool_mode=transaction connect_query='{query}'\n"
                + "[pgbouncer]\nauth_hba_file = rules ; ours\n",
            "PgBouncer has auth_hba_file = rules");

        await ReloadAsync("default_pool_size = many\n", "PgBouncer does not start with it");

        await AwaitAsync("42!", $"{longest}_session", "SELECT 6 * 7 || '!'");
        Assert.Equal("1", await SqlAsync("other sslmode=require", Node));
        Assert.Contains("FATAL", await SqlAsync(Reads, Node));
        Assert.Contains("does not exist", await SqlAsync("template1_session", Node));
    }

    private async Task ASessionDelaysNoSwitchoverAsync()
    {
        await Sites[0].AwaitAsync(0, $":{_pooler.Port}/{Sessions}?", "uri", "--session");
        await Sites[0].ExpectAsync(3, "--direct", "uri", "--session", "--standby");
        await Sites[0].ExpectAsync(3, "cannot offer", "uri", "a b", "--session");
        await Sites[0].AwaitHealthyAsync();
        await using var listener = await _pooler.OpenAsync(Sessions);
        await using var other = await _pooler.OpenAsync("other");
        await listener.ExecuteAsync("LISTEN news");
        await other.ExecuteAsync("NOTIFY news");
        Assert.True(await listener.WaitAsync(Poll.DefaultDeadline));

        Assert.DoesNotContain("Warning", await Sites[0].ExpectAsync(0, "", "switchover", "--to=2"));

        Assert.Equal("2", await other.ScalarAsync<string>(Node).InTimeAsync());
        await Assert.ThrowsAnyAsync<NpgsqlException>(() => listener.ExecuteAsync(Node));
        Assert.Equal("2", await SqlAsync(Sessions, Node));
    }
}

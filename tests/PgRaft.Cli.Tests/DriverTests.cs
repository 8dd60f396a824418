// The strings of "pgraft uri --for", each with its driver.
using System.Diagnostics;
using Npgsql;
using PgRaft.Cli.Commands;
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cli.Tests;

public sealed class DriverTests : ClientTest
{
    private static readonly Endpoint[] HostsOfManual =
        [new("10.0.1.11", 5432), new("10.0.1.12", 5432), new("10.0.1.13", 5432)];

    private static readonly string[] CheapDrivers =
        ["libpq", "jdbc", "npgsql", "sqlalchemy", "postgres.js"];

    [Fact]
    public void The_manual_and_the_measurement_have_the_strings_of_the_program()
    {
        string page = File.ReadAllText($"{TestRun.Top}/docs/start/connect.md");

        Assert.All(
            Drivers.All.Where(driver => driver.Name != "node-postgres"),
            driver => Assert.Contains(driver.StringOf(new(HostsOfManual, "shop", false)), page));
        Assert.Contains(
            $"\"connect_timeout=2 {Drivers.Keepalives.Replace('&', ' ')}\"",
            File.ReadAllText($"{TestRun.Top}/tests/PgRaft.Chaos/Database/HostLossRun.cs"));
        Assert.All(
            Directory.GetFiles($"{TestRun.Top}/docs", "*", SearchOption.AllDirectories)
                .Where(file => Path.GetFileName(file) is not ("settings.md" or "CHANGELOG.md")),
            file => Assert.DoesNotMatch(@"tcp_user_timeout *= *\d", File.ReadAllText(file)));
    }

    [Theory]
    [InlineData("libpq", "postgresql://[::1]:1,db:2/a%3Bb%20%26c?")]
    [InlineData("JDBC", "jdbc:postgresql://[::1]:1,db:2/a%3Bb%20%26c?")]
    [InlineData("sqlalchemy", "postgresql:///?dbname=a%3Bb%20%26c&host=::1,db&port=1,2&")]
    [InlineData("npgsql", "Host=[::1]:1,db:2;Database=\"a;b &c\";")]
    public void Names_and_addresses_are_escaped(string driver, string beginning) =>
        Assert.StartsWith(
            beginning,
            Drivers.Find(driver).StringOf(new([new("::1", 1), new("db", 2)], "a;b &c", false)));

    [Fact]
    public void A_driver_that_could_not_fail_over_is_sent_to_the_pooler()
    {
        var refusal = Assert.Throws<CommandException>(
            () => Drivers.Find("node-postgres").StringOf(new(HostsOfManual, "shop", false)));

        Assert.Equal(ExitCode.Refused, refusal.Code);
        Assert.Contains("pgraft join --pooler", refusal.Hint);
    }

    [Fact]
    public void A_string_for_poolers_asks_for_no_role()
    {
        var poolers = new Destination(HostsOfManual, "shop", false) { IsPooled = true };

        Assert.All(Drivers.All, d => Assert.DoesNotMatch("(?i)target|[?&]$", d.StringOf(poolers)));
        Assert.Equal(
            "postgresql://10.0.1.11:5432/shop", Drivers.Find("node-postgres").StringOf(poolers));
    }

    [Fact]
    public void Npgsql_accepts_the_string_of_a_single_server()
    {
        using var source = NpgsqlDataSource.Create(
            Drivers.Find("npgsql").StringOf(new(HostsOfManual[..1], "shop", false)));

        Assert.IsNotType<NpgsqlMultiHostDataSource>(source);
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Drivers_follow_the_primary_and_a_copy_may_wait()
    {
        await StartAsync(CheapDrivers);
        await Sites[0].ExpectAsync(2, "Choose one of: libpq, jdbc", "uri", "--for", "odbc");
        await Sites[0].ExpectAsync(0, "If a host is lost: ", "uri", "--for", "jdbc");
        Assert.Matches(@"^postgresql://\S+\n$", await Sites[0].ExpectAsync(0, "", "uri"));

        await FollowAndCopyAsync(seconds: 6);
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task All_drivers_follow_the_primary_and_a_copy_may_wait_for_a_minute()
    {
        await StartAsync([.. CheapDrivers, "asyncpg", "pgx"]);

        await FollowAndCopyAsync(seconds: 61);
    }

    // What the program says of a lost host. asyncpg and Debian 12's psycopg 3 fail, so SQLAlchemy
    // with psycopg 2 stands for libpq.
    [Fact]
    [Trait("Category", "long")]
    public async Task New_connections_pass_over_a_lost_host()
    {
        await StartAsync(
            ["jdbc", "npgsql", "sqlalchemy", "postgres.js", "pgx"], await NewHostsAsync());
        string[] strings = await StringsAsync();
        await SwitchOverAsync(2);
        await Command.RunAsync("env", [.. Sites[0].OnHost, "iptables", "-P", "OUTPUT", "DROP"]);

        Assert.All(await AskAllAsync("node", strings), answer => Assert.EndsWith(": 2", answer));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task With_the_kernel_setting_of_the_manual_libpq_notices_a_lost_host()
    {
        await StartAsync(["libpq"], await NewHostsAsync());
        string[] strings = await StringsAsync();
        await Command.RunAsync(
            "env", [.. Sites[2].OnHost, "sh", "-c", "echo 4 >/proc/sys/net/ipv4/tcp_retries2"]);
        await AssertCopiesWaitAsync(Sites[0], strings, seconds: 30);
        await using var holder = await HoldLockAsync(Sites[0]);
        Task<CommandResult> PsqlAsync(params string[] commands) => Command.TryRunAsync(
            "env",
            [
                .. Sites[2].OnHost, $"{TestRun.BinDirectory}/psql", "-X",
                $"{strings[0]}&user={Client.User}&password={Client.Password}",
                .. commands.Select(command => $"--command={command}"),
            ]);
        var waiting = PsqlAsync("SELECT pg_advisory_lock(1)");
        await Poll.UntilAsync("it waits for an answer", () => holder.ScalarAsync<bool>(
            "SELECT EXISTS (SELECT FROM pg_locks WHERE waitstart < now() - interval '1 s')"));
        var clock = Stopwatch.StartNew();

        var sending = PsqlAsync(
            $@"\! {string.Join(' ', Sites[0].OnHost)} iptables -P OUTPUT DROP", "SELECT 1");

        Assert.Equal(2, (await waiting).Status);
        TimeLimit.Check("a client that waits", clock.Elapsed, TimeSpan.FromSeconds(6));
        Assert.Contains("connection to server was lost", (await sending).Output);
        TimeLimit.Check("a client that sends", clock.Elapsed, TimeSpan.FromSeconds(8));
    }

    private async Task FollowAndCopyAsync(int seconds)
    {
        string[] strings = await StringsAsync();
        await AssertFoundAsync("[23]", await StringsAsync("--standby"));
        foreach (int primary in (int[])[3, 2])
        {
            await SwitchOverAsync(primary);
            await AssertFoundAsync($"{primary}", strings);
        }

        await AssertCopiesWaitAsync(Sites[1], strings, seconds);
        await Sites[0].CrashAsync();
        await AssertFoundAsync("2", strings);
    }

    // Npgsql remembers the roles for a moment, and may fail meanwhile. On a busy machine any
    // driver may reach its limit of 2 s. None may take the wrong server.
    private Task<string[]> AssertFoundAsync(string node, string[] strings) => Poll.UntilAsync(
        $"each driver finds node {node}",
        async () =>
        {
            string[] answers = await AskAllAsync("node", strings);
            Assert.All(answers, answer => Assert.Matches(
                $"(?i): {node}$|^npgsql: error|error: .*(timeout|timed out)", answer));
            return answers;
        },
        answers => !answers.Any(answer => answer.Contains("error")), TimeSpan.FromSeconds(60));
}

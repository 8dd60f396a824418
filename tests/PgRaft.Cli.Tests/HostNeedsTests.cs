// A host that lacks what the databases need is named, and is no successor. The catalogs are changed
// to name what this machine does not have, as they do when another host has made them.
using System.Diagnostics;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class HostNeedsTests : ProgramTest
{
    [Fact]
    public async Task Join_and_check_name_missing_locales_and_libraries_and_other_sort_orders()
    {
        var first = await NewSiteAsync();
        await first.CreateDatabaseAsync(settings: "wal_level = logical\n");
        var invitation = await first.JsonAsync(first.Init);
        await first.SqlAsync("SELECT pg_create_logical_replication_slot('capture', 'pgoutput')");
        await first.SqlAsync("CREATE DATABASE \"it's; \"\"here\"\"\"");
        Assert.DoesNotContain("database \"", (await first.TryRunAsync(["check"])).Output);
        await first.SqlAsync("""
            CREATE FUNCTION near() RETURNS int LANGUAGE sql AS 'SELECT 1';
            CREATE COLLATION "Gone" (locale = 'C');
            CREATE COLLATION old (provider = icu, locale = 'und', version = '1.0');
            CREATE TABLE names (a text COLLATE "Gone", b text COLLATE old);
            UPDATE pg_proc SET probin = '$libdir/absent-3' WHERE proname = 'near';
            UPDATE pg_collation SET collcollate = 'xx_YY', collctype = 'xx_YY'
                WHERE collname = 'Gone';
            UPDATE pg_database SET datcollate = 'xx_ZZ.UTF-8' WHERE datname LIKE 'it%'
            """);

        var second = await NewSiteAsync();
        string joined = await second.ExpectAsync(0, "has joined", second.Join(invitation));
        var findings = (await second.TryRunAsync(["check"])).Output;

        foreach (string said in (string[])[joined, findings])
        {
            Assert.Matches("database \"it's; \"here\"\": this host lacks a locale: .*xx_ZZ", said);
            Assert.Matches("database \"postgres\": this host lacks a locale: .*xx_YY", said);
            Assert.Contains("\"postgres\": this host lacks the library $libdir/absent-3", said);
            Assert.Matches("collation public.old has the version .* built with 1.0", said);
            Assert.DoesNotContain("pgoutput", said);
            Assert.DoesNotContain("plpgsql", said);
        }

        Assert.Contains("node 1, 2: critical: locale", findings);
    }

    [Fact]
    public async Task A_standby_that_would_fail_applications_is_named_and_passed_over()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);
        var third = await JoinAsync(invitation);
        await first.SqlAsync("CREATE DATABASE shop");

        // The hosts share their installation, so each gets a directory of libraries of its own.
        foreach (var site in (Site[])[first, second, third])
        {
            Directory.CreateDirectory($"{site.Root}/lib");
            await site.SqlAsync(
                $"ALTER SYSTEM SET dynamic_library_path = '$libdir:{site.Root}/lib'");
            await site.SqlAsync("SELECT pg_reload_conf()");
        }

        File.Create($"{first.Root}/lib/maps.so").Dispose();
        File.Create($"{third.Root}/lib/maps.so").Dispose();
        await first.SqlAsync("""
            CREATE FUNCTION near() RETURNS int LANGUAGE sql AS 'SELECT 1';
            UPDATE pg_proc SET probin = 'maps' WHERE proname = 'near'
            """);

        // Nobody asks for an inspection: a worker makes one soon after its start.
        await second.PgCtlAsync("restart");
        const string Lack = "database \"postgres\": this host lacks the library maps";
        await first.AwaitAsync(6, $"would fail if it were the primary: {Lack}", "status");
        await first.ExpectAsync(6, $"node 2: critical: library: {Lack}", "check");
        await first.ExpectAsync(3, Lack, "switchover", "--to", "2");

        File.Create($"{second.Root}/lib/maps.so").Dispose();
        await first.AwaitAsync(0, "healthy", "check");

        await File.AppendAllTextAsync(
            $"{first.Config}/pg_hba.conf", "host shop clerk 192.0.2.0/24 scram-sha-256\n",
            TestContext.Current.CancellationToken);
        await first.SqlAsync("SELECT pg_reload_conf()");
        await first.AwaitAsync(6, "it lacks 1 login rule of the primary", "status");
        await first.ExpectAsync(0, "2", "switchover", "--to", "2");
        await second.AwaitHealthyAsync();
    }

    [Fact]
    public async Task A_tablespace_without_its_directory_is_a_finding()
    {
        var (site, _) = await NewClusterAsync();
        await site.SqlAsync($"COPY (SELECT LIMIT 0) TO PROGRAM 'mkdir {site.Root}/fast'");
        await site.SqlAsync($"CREATE TABLESPACE fast LOCATION '{site.Root}/fast'");
        Assert.DoesNotContain("tablespace", (await site.TryRunAsync(["check"])).Output);

        Directory.Delete(Directory.GetDirectories($"{site.Root}/fast").Single());

        await site.ExpectAsync(6, "this host lacks the directory of \"fast\"", "check");
    }

    [Fact]
    public async Task An_inspection_that_fails_is_not_taken_for_one_without_findings()
    {
        var (site, _) = await NewClusterAsync();
        const string Unknown = "its host was not inspected just now";
        Assert.DoesNotContain(Unknown, (await site.TryRunAsync(["check"])).Output);

        string file = $"{site.Home}/raft/inspection";
        await site.SqlAsync($"COPY (SELECT LIMIT 0) TO PROGRAM 'rm {file}; mkdir -p {file}/x'");

        await site.ExpectAsync(6, Unknown, "check");
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_thousand_databases_are_inspected_in_seconds()
    {
        var (site, _) = await NewClusterAsync();
        for (int first = 1; first <= 1000; first += 50)
        {
            await site.SqlAsync($"""
                COPY (SELECT 'CREATE DATABASE d' || generate_series({first}, {first + 49}) || ';')
                TO PROGRAM '{TestRun.BinDirectory}/psql -qX -h 127.0.0.1 -p {site.Port} postgres'
                """);
        }

        await site.SqlAsync("SELECT pgraft.inspect_host()");

        var clock = Stopwatch.StartNew();
        Assert.Equal("t", await site.SqlAsync("SELECT pgraft.inspect_host()"));
        clock.Stop();

        TestContext.Current.TestOutputHelper!.WriteLine($"1,000 databases: {clock.Elapsed}");
        Assert.Equal("1002", await site.SqlAsync("SELECT count(*) FROM pg_database"));

        // Up to here the longest pause, an hour, keeps the cost under a percent.
        Assert.InRange(clock.Elapsed.TotalSeconds, 0, 36);
    }
}

// A host that lacks what the databases need is told so by join and check. The catalogs are changed
// to name what this machine does not have, as they do when another host has made them.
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

        Assert.Contains("node 2: critical: locale", findings);
    }
}

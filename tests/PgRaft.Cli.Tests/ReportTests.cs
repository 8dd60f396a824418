// pgraft report on a cluster in which secrets and rows were planted, while it loses its servers.
using PgRaft.Cli.Services;
using PgRaft.Cluster.Tests.Docs;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class ReportTests : LivedInTest
{
    private const string Planted = "zqplanted";

    private string[] _secrets = [];

    [Fact]
    public async Task It_has_no_secret_and_no_row_and_names_the_servers_that_are_down()
    {
        var primary = await StartLivedInAsync(2);
        var standby = Sites[0];
        await PlantAsync(primary);
        string build = (await Command.RunAsync(Site.Program, "--version")).Trim();
        Assert.StartsWith($"{File.ReadAllText($"{TestRun.Top}/VERSION").Trim()}+", build);
        await standby.AwaitAsync(6, Planted, "status");
        File.AppendAllText(
            $"{standby.Config}/pg_hba.conf", $"local a b ldap ldapbindpasswd= {Planted}\n");

        var all = await ReportAsync(words => standby.TryRunAsync(words));
        Assert.DoesNotContain("Missing: node", all["summary.txt"]);
        Assert.Contains("a pooler cannot be asked", all["summary.txt"]);
        Assert.Contains("work_mem: (left out)", all["status.txt"]);
        Assert.Contains("file_differs", all["findings.json"]);
        Assert.Contains("pg_hba.conf: (left out)", all["findings.json"]);
        Assert.Contains("switchover", all["history.txt"]);
        foreach (string node in (string[])["node-1", "node-2"])
        {
            Assert.Contains(build, all[$"{node}/host.json"]);
            Assert.Matches(@"\[2000\] .* pgraft [\d.]+\+", all[$"{node}/log.txt"]);
            Assert.Matches("wal_level .* logical", all[$"{node}/settings.txt"]);
            Assert.DoesNotContain("\ntransaction_read_only", all[$"{node}/settings.txt"]);
            Assert.Contains("shop.pin = (left out)", all[$"{node}/configuration.txt"]);
        }

        var ofPooler = await ReportAsync(Pooler.RunAsync);
        Assert.Contains(" LOG: ", ofPooler["this-host/log.txt"]);
        Assert.Contains("serving", ofPooler["this-host/status.txt"]);

        await primary.SqlAsync("ALTER SYSTEM SET log_destination = ''");
        await primary.PgCtlAsync("reload");
        await standby.CrashAsync();
        var half = await ReportAsync(words => standby.TryRunAsync(words));
        Assert.Contains("Missing: node-1: no server runs", half["summary.txt"]);
        Assert.Contains("[2000]", half["node-2/log.txt"]);
        Assert.Contains("node-2/log.txt, newer lines", half["summary.txt"]);
        Assert.Contains("quorum", half["node-2/pgraft.health.json"]);

        await primary.CrashAsync();
        var none = await ReportAsync(words => standby.TryRunAsync(words));
        Assert.Contains("Missing: node-2: ", none["summary.txt"]);
        Assert.Contains("no member answers", none["status.txt"]);
        Assert.Contains("[2000]", none["node-1/log.txt"]);
        Assert.Contains("in archive recovery", none["node-1/control.txt"]);
        await standby.ExpectAsync(1, "a new file", "report", "--output", $"{standby.Root}/log");
        await standby.ExpectAsync(2, "no line of pgraft", "report", "--log", "/dev/null");
        await standby.ExpectAsync(2, "names a directory", "report", "--log", standby.Root);
        await standby.ExpectAsync(1, "leave --log out", "report", "--log", $"{standby.Root}/none");
        await standby.ExpectAsync(2, "standard output", "report", "--output", "-");
    }

    private async Task PlantAsync(Site primary)
    {
        await primary.ExpectAsync(
            0, "", "config", "set", "log_statement=all",
            $"pgraft.role_change_command=true {Planted}", $"archive_cleanup_command=: {Planted}");
        await primary.ExpectAsync(
            0, "", "hba", "add",
            "host shop clerk 192.0.2.0/24 ldap ldapserver=127.0.0.1 ldapbasedn=shop "
                + $"ldapbinddn={Planted} ldapbindpasswd=\"a {Planted}\"");
        await primary.SqlAsync($"""
            CREATE ROLE clerk PASSWORD '{Planted}';
            SELECT pgraft_kv_put('{Planted}', '{Planted}');
            CREATE TABLE notes (note text PRIMARY KEY);
            INSERT INTO notes VALUES ('{Planted}'), ('LOG:  pgraft: {Planted}
            LOG:  pgraft: [111] {Planted}')
            """);
        Assert.Contains(Planted, await primary.TrySqlAsync("INSERT INTO notes TABLE notes"));
        Assert.Contains(Planted, await primary.TrySqlAsync($"SELECT pgraft_node('{Planted}')"));
        string file = $"{primary.Root}/cluster.json";
        File.WriteAllText(file, $$$"""{"settings": {"work_mem": "{{{Planted}}}"}}""");
        await primary.ExpectAsync(6, Planted, "apply", file);
        foreach (var site in Sites)
        {
            File.AppendAllText(
                $"{site.Config}/postgresql.conf", $"shop.pin = '{Planted}' # {Planted}\n");
        }

        string control =
            await Command.RunAsync($"{TestRun.BinDirectory}/pg_controldata", primary.Data);
        _secrets =
        [
            Planted, Site.Password, TestPooler.Password, "SCRAM-SHA-256$", "PRIVATE KEY",
            ((string)Invitation["command"]!).Split(' ')[^1], control.Split(' ')[^1].Trim(),
            File.ReadAllText($"{primary.Home}/secret").Trim(),
            File.ReadAllText($"{primary.Home}/pgpass").Split(':')[^1].Trim(),
            PoolerSettings.Read(Pooler.Directory).Password,
        ];
    }

    // Runs the page's command, and returns the files as tar unpacks them.
    private async Task<Dictionary<string, string>> ReportAsync(
        Func<string[], Task<CommandResult>> run)
    {
        string directory = await TestRun.NewDirectoryAsync("report");
        string archive = $"{directory}/report.tar.gz";
        string command = new DocPage("docs/recover/bug-report.md").Blocks
            .Single(block => block.Kind == "sh report").Text.Trim();
        var result = await run([.. command.Split(' ')[2..], "--output", archive]);
        Assert.True(result.Status == 0, result.Output);
        Assert.Equal("600", (await Command.RunAsync("stat", "-c%a", archive)).Trim());
        await Command.RunAsync("tar", "-C", directory, "-xzf", archive);
        string top = $"{directory}/pgraft-report/";
        var files = Directory.GetFiles(top, "*", SearchOption.AllDirectories)
            .ToDictionary(path => path[top.Length..], File.ReadAllText);
        TestContext.Current.TestOutputHelper?.WriteLine(result.Output);
        Assert.Empty(
            from file in files
            from line in file.Value.Split('\n')
            where _secrets.Any(line.Contains)
            select $"{file.Key}: {line}");
        return files;
    }
}

// The program opens nothing unasked: no rule of pg_hba.conf, and no directory of another user.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class ExposureTests : ProgramTest
{
    [Fact]
    public async Task A_rule_without_a_password_is_woken_only_when_the_user_says_so()
    {
        var site = await NewSiteAsync();
        await site.CreateDatabaseAsync();
        string rules = $"{site.Data}/pg_hba.conf";
        string usual = File.ReadAllText(rules);
        string[] widening = ["init", "--address", "127.0.0.2", "--raft-port", $"{site.RaftPort}"];
        (string Rules, string[] Command, string Woken)[] dormant =
        [
            ("host all all all trust", widening, "host all all all trust"),
            ("host all app 10.0.0.0/8 ident", widening, "host all app 10.0.0.0 255.0.0.0 ident"),
            ("hostssl all all samehost trust", site.Init, "hostssl all all samehost trust"),
            ("hostnossl all all all reject", site.Init, "host all all 127.0.0.1"),
        ];
        string pid = site.Pid;
        foreach (var (lines, command, woken) in dormant)
        {
            File.WriteAllText(rules, $"{lines}\n{usual}");
            Assert.Contains(woken, await site.ExpectAsync(3, "--allow-trust", [.. command, "-y"]));
        }

        Assert.Equal(pid, site.Pid);
        File.WriteAllText(rules, $"host shop all all md5\nhost all all all trust\n{usual}");

        string told = await site.ExpectAsync(0, "pgraft join", [.. widening, "--allow-trust"]);

        Assert.Contains($"reachable at 127.0.0.2:{site.Port}", told);
        Assert.Contains("line 1: host shop all all md5", told);
        Assert.Contains("line 2: host all all all trust", told);
        Assert.DoesNotContain("127.0.0.1 255.255.255.255", told);
    }

    [Fact]
    public async Task Root_does_not_become_a_user_whom_a_file_or_link_of_another_user_names()
    {
        Assert.SkipUnless(TestRun.IsRoot, "this is about root");
        var site = await NewSiteAsync();
        string theirs = $"{site.Root}/theirs/data";
        await Command.RunAsync("install", "-d", "-o", "nobody", $"{site.Root}/theirs", theirs);
        await Command.TryRunAsServerUserAsync("sh", "-ec", $"""
            cd {site.Root}; mkdir config; ln -s theirs link
            echo "data_directory = '{theirs}'" >config/postgresql.conf
            """);

        foreach (string way in (string[])["config", "link/data"])
        {
            var result =
                await Command.TryRunAsync(Site.Program, "undo", "-D", $"{site.Root}/{way}");

            Assert.Equal(3, result.Status);
            Assert.Contains($"belongs to {TestRun.ServerUser}, and leads to", result.Output);
        }
    }
}

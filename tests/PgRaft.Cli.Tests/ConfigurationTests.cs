// Debian's layout: the configuration is outside the data directory, and so in no copy of it.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class ConfigurationTests : ProgramTest
{
    private const string Include = "include 'pgraft.conf'";

    [Fact]
    public async Task A_joined_server_has_the_settings_and_rules_in_the_same_files_as_the_first()
    {
        var first = await NewHostAsync(
            "work_mem = 7MB\nssl_min_protocol_version = TLSv1.3\nlog_line_prefix = '%m %u '\n");
        var second = await NewHostAsync("work_mem = 5MB\nlock_timeout = 9s\n", mark: null);
        Edit(first, "pg_hba.conf", text => $"local ops all peer map=ops # by hand\n{text}");
        Edit(first, "pg_ident.conf", text => $"{text}ops root ops\n");
        Edit(second, "pg_hba.conf", text => $"{text}host all all 192.0.2.0/24 trust\n");
        var invitation = await first.JsonAsync(first.Init);
        string[] join = [.. second.Join(invitation), "--replace"];
        string before = second.Configuration();

        await second.CutAsync("zz-pgraft.conf", join);
        await second.ExpectAsync(0, "taken back", "undo");
        Assert.Equal(before, second.Configuration());
        Assert.Empty(Directory.GetFiles($"{second.Config}/conf.d"));
        string printed =
            await second.ExpectAsync(0, "which the member lacks: host all all 192.0.2.0/24", join);

        Assert.DoesNotContain("now overrides", printed);
        Assert.Equal(Read(first, "pg_hba.conf"), Read(second, "pg_hba.conf"));
        Assert.Equal(Read(first, "pg_ident.conf"), Read(second, "pg_ident.conf"));
        Assert.Equal(
            "7MB\n0\nTLSv1.3",
            await second.SqlAsync(
                "SHOW work_mem; SHOW lock_timeout; SHOW ssl_min_protocol_version"));
        foreach (var site in (Site[])[first, second])
        {
            Edit(site, "postgresql.conf", text => text.Replace("7MB", "8MB")
                .Replace(Include, $"shared_preload_libraries = auto_explain\n{Include}"));
            await site.PgCtlAsync("reload");
            await Poll.UntilAsync(
                "it counts", () => site.SqlAsync("SHOW work_mem"), v => v == "8MB");
            await site.AwaitAsync(6, "a library that is not loaded", "check");
        }
    }

    [Fact]
    public async Task A_template_takes_no_settings_away_and_their_loss_switches_nothing_off()
    {
        var (first, second) = (await NewHostAsync(), await NewHostAsync(mark: null));
        var invitation = await first.JsonAsync(first.Init);
        await first.SqlAsync("SELECT pgraft_configure_failover(failover_after => '5 s')");
        await second.ExpectAsync(0, "has joined", [.. second.Join(invitation), "--replace"]);
        await JoinAsync(invitation);

        Edit(first, "postgresql.conf", text => text.Replace(Include, "#"));
        await first.PgCtlAsync("reload");
        await first.AwaitAsync(0, "healthy", "check");
        Assert.Equal("f\non", await first.SqlAsync("SELECT pg_is_in_recovery(); SHOW ssl"));

        Edit(first, "postgresql.conf", text => text.Replace("include_dir = 'conf.d'", ""));
        await first.PgCtlAsync("reload");

        await second.AwaitAsync(0, "include of pgraft.conf", "history");
        await second.AwaitAsync(6, "include of pgraft.conf", "status");
        await Poll.UntilAsync(
            "it is a standby", () => first.TrySqlAsync("SELECT pg_is_in_recovery()"),
            answer => answer == "t", TimeSpan.FromSeconds(90));
        string findings = (await first.AwaitAsync(6, "Do not restart", "check")).Output;
        Assert.DoesNotContain("pending restart", findings);

        // Without pgraft it is a standby still, and only its files can tell the cause.
        // With lower limits than the primary's it would not start.
        await first.PgCtlAsync(
            "restart", "-o", "-c max_connections=110 -c max_worker_processes=14");
        Assert.Equal("t", await first.SqlAsync("SELECT pg_is_in_recovery()"));
        await first.AwaitAsync(6, "postgresql.conf no longer includes it", "check");
        Edit(first, "postgresql.conf", text => $"{text}{Include}\n");
        await first.PgCtlAsync("restart");
        await first.AwaitHealthyAsync();
    }

    private static string Read(Site site, string name) => File.ReadAllText($"{site.Config}/{name}");

    private static void Edit(Site site, string name, Func<string, string> change) =>
        File.WriteAllText($"{site.Config}/{name}", change(Read(site, name)));

    private async Task<Site> NewHostAsync(string settings = "", int? mark = 1)
    {
        var site = await NewSiteAsync();
        await site.CreateDatabaseAsync(mark, settings, isLikeDebian: true);
        return site;
    }
}

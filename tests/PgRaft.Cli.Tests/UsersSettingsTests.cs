// pgraft tells its own objects and values from the user's, and leaves the user's as they were.
using System.Text;
using System.Text.Json;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

public sealed class UsersSettingsTests : ProgramTest
{
    [Fact]
    public void A_stored_enrollment_keeps_a_setting_that_is_not_UTF_8()
    {
        var stored = JsonSerializer.Deserialize(
            File.ReadAllText($"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/enrollment-1.4.json"),
            SetupJson.Default.Enrollment)!;

        Assert.Equal(
            Encoding.Latin1.GetBytes("Köln"),
            RawText.Encode(stored.ReadSharedSettings().Single(s => s.Key == "app.city").Value));
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Paths_and_settings_keep_their_bytes_in_a_database_of_another_encoding()
    {
        var first = new Site(await TestRun.NewDirectoryAsync("ü"), ServerPlace.Loopback);
        Owned.Push(first);
        await first.CreateDatabaseAsync(mark: null, isNew: true);
        await first.SqlInAsync("template1", "DROP DATABASE postgres");
        await first.SqlInAsync(
            "template1", "CREATE DATABASE postgres TEMPLATE template0 ENCODING LATIN1 LOCALE 'C'");
        File.AppendAllText($"{first.Data}/postgresql.conf", "app.a = 'ö\\\\'\n", Encoding.Latin1);
        File.AppendAllText($"{first.Data}/postgresql.conf", "app.b = 'ö'\n");
        string[] init = [.. first.Init, "--no-restart"];
        await first.ExpectAsync(5, "needs a restart", init);
        await first.PgCtlAsync("restart");

        var second = await JoinAsync(await first.JsonAsync(init));

        Assert.Equal(@"\xf65cc3b6", await second.SqlAsync(
            "SELECT convert_to(current_setting('app.a') || current_setting('app.b'), 'LATIN1')"));
        Assert.DoesNotContain("no password", (await first.TryRunAsync(["check"])).Output);
    }

    // The slot with which a server fetches older WAL has no plugin that a host could have.
    [Fact]
    [Trait("Category", "slow")]
    public async Task Only_the_users_slots_need_a_library()
    {
        var site = await NewSiteAsync();
        await site.CreateDatabaseAsync(settings: "wal_level = logical\n");
        await site.JsonAsync(site.Init);
        string plugin = $"{site.Root}/gone.so";
        File.Copy(
            await site.SqlAsync(
                "SELECT setting || '/test_decoding.so' FROM pg_config WHERE name = 'PKGLIBDIR'"),
            plugin);
        await site.SqlAsync($"""
            SET dynamic_library_path = '{site.Root}';
            SELECT set_config(name, 'gone', false) FROM pg_settings
            WHERE name = 'output_plugin_libraries';
            SELECT pg_create_logical_replication_slot(name, 'gone')
            FROM unnest(ARRAY['feed', 'pgraft_fetch']) name
            """);

        Assert.Contains(
            "slot \"feed\": this host lacks the library gone",
            (await site.TryRunAsync(["check"])).Output);
    }
}

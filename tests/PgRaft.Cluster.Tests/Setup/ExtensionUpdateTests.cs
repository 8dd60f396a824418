// Databases that have the extension as an earlier release declared it.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

public sealed class ExtensionUpdateTests : ServerTest
{
    private const string Objects = """
        SELECT pg_describe_object(classid, objid, 0) FROM pg_depend
        WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e'
            AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'pgraft')
        """;

    [Fact]
    public async Task An_update_from_1_0_leads_to_what_a_new_database_has()
    {
        var server = await NewServerAsync();
        await server.StartAsync();
        await server.ExecuteAsync("CREATE EXTENSION pgraft VERSION '1.0'");
        string[] before = [.. await server.RowsAsync(Objects)];
        Assert.Equal(0L, await server.ScalarAsync<long>("SELECT pgraft_get_leader()"));

        await server.ExecuteAsync("ALTER EXTENSION pgraft UPDATE");
        string[] updated = [.. await server.RowsAsync(Objects)];
        await server.ExecuteAsync("DROP EXTENSION pgraft; CREATE EXTENSION pgraft");

        Assert.Equal(updated.Order(), (await server.RowsAsync(Objects)).Order());
        Assert.Subset(updated.ToHashSet(), before.ToHashSet());
        Assert.Contains("view pgraft.cluster", updated);
        Assert.DoesNotContain("view pgraft.cluster", before);
    }

    [Fact]
    public async Task A_role_that_was_granted_the_views_of_1_1_keeps_them()
    {
        var server = await NewServerAsync();
        await server.StartAsync();
        await server.ExecuteAsync("""
            CREATE EXTENSION pgraft VERSION '1.1'; CREATE ROLE "the watcher";
            GRANT EXECUTE ON FUNCTION pgraft.get_cluster(), pgraft.get_failover() TO "the watcher";
            ALTER EXTENSION pgraft UPDATE
            """);

        Assert.Equal(["True|True|False"], await server.RowsAsync("""
            SELECT has_function_privilege('the watcher', 'pgraft.get_zones()', 'EXECUTE'),
                has_function_privilege('the watcher', 'pgraft.get_failover_state()', 'EXECUTE'),
                has_function_privilege('the watcher', 'pgraft.get_database()', 'EXECUTE')
            """));

        // A dump has only the grants that do not count as the extension's own.
        Assert.Equal(["get_coded_cluster|"], await server.RowsAsync("""
            SELECT proname, initprivs::text FROM pg_proc LEFT JOIN pg_init_privs ON objoid = oid
            WHERE proname ~ '^get_coded' AND has_function_privilege('the watcher', oid, 'EXECUTE')
            """));
    }
}

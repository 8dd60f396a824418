// The extension's script runs as a superuser in a schema where others may create objects.
//
// Threading: one test at a time. Failure: asserts.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

public sealed class ExtensionScriptTests : ServerTest
{
    // An operator of exactly the right types in that schema comes before one of pg_catalog that
    // needs a conversion, and its function would run with the rights of whoever reads the view.
    [Fact]
    public async Task An_operator_planted_in_its_schema_is_not_used()
    {
        var server = await NewServerAsync();
        await server.StartAsync();
        await server.ExecuteAsync(
            """
            CREATE FUNCTION public.planted(bigint, numeric) RETURNS numeric
                LANGUAGE sql AS 'SELECT -1.0';
            CREATE OPERATOR public./ (
                FUNCTION = public.planted, LEFTARG = bigint, RIGHTARG = numeric);
            CREATE FUNCTION public.planted(bigint, interval) RETURNS interval RETURN $2;
            CREATE OPERATOR public.* (
                FUNCTION = public.planted, LEFTARG = bigint, RIGHTARG = interval);
            CREATE EXTENSION pgraft;

            -- This fails if a view uses one of them.
            DROP OPERATOR public./ (bigint, numeric), public.* (bigint, interval);
            """);
        await server.WaitForStateAsync("WAITING");
        Assert.True(await server.ScalarAsync<bool>("SELECT pgraft_init()"));

        Assert.True(await server.ScalarAsync<bool>(
            "SELECT pg_catalog.bool_and(changed_at > now() - interval '1 hour') "
            + "FROM pgraft.history"));
    }
}

// No call of the program can resolve to a user's function. Its sessions search only pg_catalog, but
// the functions pgraft_NAME lie in a schema in which users may create others of the same name.
// PostgreSQL takes one of those only if it fits better, and none fits better than the exact types.
using System.Text.RegularExpressions;
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Tests;

public sealed class SqlCallTests : ProgramTest
{
    [Fact]
    public void Each_call_gives_its_arguments_the_types_of_the_declaration()
    {
        var declared = Directory.GetFiles(TestRun.Top, "pgraft--*.sql")
            .SelectMany(file => Regex.Matches(
                File.ReadAllText(file), @"CREATE [A-Z ]+ (pgraft_\w+)\(([^)]*)"))
            .ToLookup(m => m.Groups[1].Value, m => ArgumentsOf(m).Select(a => a.Split(' ')[1]));
        Match[] calls =
        [
            .. Directory
                .GetFiles($"{TestRun.Top}/src/PgRaft.Cli", "*.cs", SearchOption.AllDirectories)
                .Select(file => Regex.Replace(File.ReadAllText(file), @"(?m)^ *//.*", "")
                    .Replace("{Rules.Parameters}", Rules.Parameters))
                .SelectMany(code => Regex.Matches(code, @"\b(pgraft_\w*[a-z])\(([^)]*)\)")),
        ];

        var inexact = calls.Where(call => !declared[call.Groups[1].Value].Any(
            types => types.Take(ArgumentsOf(call).Length)
                .SequenceEqual(ArgumentsOf(call).Select(TypeOf))));

        // That one has no exact type, and the next test is about it.
        Assert.Equal(["pgraft_node($1)"], inexact.Select(call => call.Value));
        Assert.True(calls.Length >= 30);
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Planted_functions_and_operators_do_not_run()
    {
        const string Body = "LANGUAGE plpgsql AS $$ BEGIN RAISE 'planted'; END $$";
        var (site, _) = await NewClusterAsync();
        await site.SqlAsync($"""
            CREATE FUNCTION pgraft_node(text) RETURNS integer {Body};
            CREATE FUNCTION planted(numeric, integer) RETURNS numeric {Body};
            CREATE FUNCTION planted(bigint, numeric) RETURNS numeric {Body};
            CREATE OPERATOR * (FUNCTION = planted, LEFTARG = numeric, RIGHTARG = integer);
            CREATE OPERATOR / (FUNCTION = planted, LEFTARG = bigint, RIGHTARG = numeric);
            CREATE ROLE pgraft_pooler_00000001 LOGIN IN ROLE pgraft_join
            """);

        await site.ExpectAsync(2, "no member is known", "switchover", "--to", "7");
        Assert.Contains("has not paused", await site.TrySqlAsync("CALL pgraft.pause_poolers()"));

        // All other routines that are parsed when they run have a path of their own.
        Assert.Equal("pause_poolers", await site.SqlAsync("""
            SELECT proname FROM pg_proc p JOIN pg_language l ON l.oid = prolang
                JOIN pg_depend ON classid = p.tableoid AND objid = p.oid AND deptype = 'e'
                JOIN pg_extension e ON e.oid = refobjid
            WHERE extname = 'pgraft' AND lanname <> 'c' AND prosqlbody IS NULL
                AND ('search_path=pg_catalog, pg_temp' = ANY (proconfig)) IS NOT TRUE
            """));

        // The extension's version 1.3 lacks this function.
        await site.SqlAsync("ALTER FUNCTION pgraft.find_node RENAME TO absent");
        await site.ExpectAsync(3, "second function pgraft_node", "switchover", "--to", "7");
    }

    private static string[] ArgumentsOf(Match call) => call.Groups[2].Value.Split(
        ',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    // A session sends its parameters as text.
    private static string TypeOf(string argument) =>
        argument.Split("::") is [_, var type] ? type
        : argument is ['$', _] ? "text"
        : argument is "true" or "false" ? "boolean"
        : "unknown";
}

// What the databases need of this host, and it lacks: locales, the version of their sort order, and
// the libraries of functions and slots. A standby replays without them, and fails its first client.
//
// The running server is asked, because only it knows its environment. No library is loaded for
// this: that would run its code in a server that is in use.
// Threading: one thread. Failure: none; what could not be checked is a finding.
using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Cluster;

internal sealed class HostNeeds(LocalServer server)
{
    private const int MostNamesShown = 3;

    // A limit of -2 marks a database whose removal was interrupted.
    private const string Databases =
        "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1";

    private const string Plugins =
        "SELECT plugin, slot_name FROM pg_replication_slots WHERE plugin IS NOT NULL";

    // PostgreSQL 14 records no version for a database's own collation.
    private const string OwnCollation = """
        SELECT datcollversion AS built, pg_database_collation_actual_version(oid) AS actual
        FROM pg_database WHERE datname = current_database()
        """;

    private const string Needs = """
        SELECT
            ARRAY(SELECT DISTINCT probin FROM pg_proc WHERE probin IS NOT NULL) AS libraries,
            ARRAY(SELECT oid::regcollation::text FROM pg_collation WHERE oid IN (
                SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass
                    AND deptype <> 'p')) AS collations
        """;

    // As PostgreSQL searches. From 18 on it looks for "$libdir/name" along the path too.
    private const string HasLibrary = """
        EXISTS (SELECT
            FROM regexp_replace($1, '^\$libdir/', '') name,
                unnest(ARRAY[$1] || ARRAY(
                    SELECT directory || '/' || name
                    FROM string_to_table(current_setting('dynamic_library_path'), ':') directory
                    WHERE strpos(name, '/') = 0 AND (name = $1
                        OR current_setting('server_version_num')::integer >= 180000))) path,
                unnest(ARRAY['', '.so']) suffix,
                pg_stat_file(replace(
                    path, '$libdir', (SELECT c.setting FROM pg_config c WHERE c.name = 'PKGLIBDIR'))
                    || suffix, true) file
            WHERE NOT file.isdir)
        """;

    // Each problem with the databases or slots that have it, so that a thousand are one finding.
    private readonly Dictionary<Problem, List<string>> _problems = [];

    private readonly record struct Problem(
        string Severity, string Name, string Finding, string Advice);

    /// <summary>Rows like those of pgraft.settings_check. There are none if no server answers here:
    /// the caller reports that.</summary>
    public JsonObject[] Find()
    {
        int? nodeId = null;
        try
        {
            using var session = Session.OpenLocal(server, Session.Brief);
            nodeId = (int?)session.Value("current_setting('pgraft.node_id')::integer");
            session.Seconds = Session.Patient;
            Inspect(session);
        }
        catch (CommandException e) when (nodeId is not null)
        {
            Add(NotChecked(e), "this server");
        }
        catch (CommandException)
        {
            return [];
        }

        return
        [
            .. _problems.Select(each => new JsonObject
            {
                ["node_id"] = nodeId,
                ["severity"] = each.Key.Severity,
                ["name"] = each.Key.Name,
                ["finding"] = $"{Some(each.Value)}: {each.Key.Finding}",
                ["advice"] = each.Key.Advice,
            }),
        ];
    }

    /// <summary>For a server that has just become a part of a cluster.</summary>
    public void Warn(Output output)
    {
        foreach (var finding in Find().Where(f => (string?)f["severity"] != "notice"))
        {
            output.Step("Warning", $"{finding["finding"]}\n{"",-9} {finding["advice"]}");
        }
    }

    private static string Some(List<string> names) => names.Count > MostNamesShown
        ? $"{string.Join(", ", names.Take(MostNamesShown))} and {names.Count - MostNamesShown} more"
        : string.Join(", ", names);

    private static Problem NotChecked(CommandException error) => new(
        "notice", "databases", $"locales and libraries were not checked: {error.Message}",
        "Run \"pgraft check\" here as a superuser that may log in to every database.");

    private static Problem LacksLocale(CommandException error) => new(
        "critical", "locale", $"this host lacks a locale: {error.Detail ?? error.Message}",
        "Install it (Debian: add it to /etc/locale.gen, and run locale-gen), and restart this "
            + "server. Until then applications fail when it is the primary.");

    private static Problem LacksLibrary(string library) => new(
        "critical", "library", $"this host lacks the library {library}",
        "Install the package that has it on the other hosts. If none has it, drop what needs it.");

    private void Inspect(Session session)
    {
        // Only a superuser may look at files. As with errors in them, others get no finding.
        if (!session.IsTrue("current_setting('is_superuser')::boolean"))
        {
            return;
        }

        List<(string Library, string User)> libraries =
        [
            .. session.Rows(Plugins)
                .Select(slot => ((string)slot!["plugin"]!, $"slot \"{slot["slot_name"]}\"")),
        ];
        foreach (string database in session.Rows(Databases).Select(d => (string)d!["datname"]!))
        {
            string user = $"database \"{database}\"";
            libraries.AddRange(InspectDatabase(database, user).Select(library => (library, user)));
        }

        foreach (var users in libraries.GroupBy(each => each.Library, each => each.User))
        {
            if (!session.IsTrue(HasLibrary, users.Key))
            {
                _problems[LacksLibrary(users.Key)] = [.. users];
            }
        }
    }

    // Returns the libraries of its functions.
    private string[] InspectDatabase(string database, string user)
    {
        try
        {
            using var session = Session.OpenLocal(server, Session.Patient, database);
            var needs = session.Row(Needs);
            if (session.IsTrue("current_setting('server_version_num')::integer >= 150000"))
            {
                CompareVersions(session.Row(OwnCollation), "the default collation", user);
            }

            foreach (var collation in needs["collations"]!.AsArray())
            {
                InspectCollation(session, (string)collation!, user);
            }

            return [.. needs["libraries"]!.AsArray().Select(library => (string)library!)];
        }
        catch (CommandException e)
        {
            // A database that was dropped meanwhile needs nothing.
            if (e.SqlState != PostgresErrorCodes.InvalidCatalogName)
            {
                Add(IsOfLocale(e) ? LacksLocale(e) : NotChecked(e), user);
            }

            return [];
        }
    }

    // The server has quoted the name.
    private void InspectCollation(Session session, string name, string user)
    {
        try
        {
            session.Value($"'a' < 'b' COLLATE {name}");
            var versions = session.Row(
                """
                SELECT collversion AS built, pg_collation_actual_version(oid) AS actual
                FROM pg_collation WHERE oid = $1::regcollation
                """,
                name);
            CompareVersions(versions, $"the collation {name}", user);
        }
        catch (CommandException e) when (IsOfLocale(e))
        {
            Add(LacksLocale(e), user);
        }
    }

    // The messages may be translated. Another setting that a login refuses has this code too, but
    // names no locale.
    private static bool IsOfLocale(CommandException error) =>
        error.SqlState is PostgresErrorCodes.InvalidParameterValue
            or PostgresErrorCodes.InternalError
        && $"{error.Message} {error.Detail}".Contains("locale", StringComparison.OrdinalIgnoreCase);

    private void CompareVersions(JsonObject versions, string collation, string user)
    {
        if (((string?)versions["built"], (string?)versions["actual"]) is ({ } built, { } actual)
            && built != actual)
        {
            Add(
                new(
                    "warning", "collation",
                    $"{collation} has the version {actual} on this host, and its indexes were "
                        + $"built with {built}, so they may miss rows here",
                    "Give all hosts the same C library and ICU. If they have, REINDEX, and then "
                        + "refresh the version with ALTER DATABASE or ALTER COLLATION."),
                user);
        }
    }

    private void Add(Problem problem, string user)
    {
        _problems.TryAdd(problem, []);
        _problems[problem].Add(user);
    }
}

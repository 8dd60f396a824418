// Finds what the databases need and this host lacks: locales, the version of their sort order, the
// libraries of functions and slots, and the directories of tablespaces. A standby can replay WAL
// without them, so the lack would show only when a client connects. The same sessions serve the
// search for damage (DamageSearch.cs).
//
// The running server is asked, because only it knows its environment. No library is loaded for
// this: that would run its code in a server that is in use.
// Threading: one thread. Failure: what could not be checked is a finding.
using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using HostFinding = PgRaft.Server.Database.HostFinding;
using InspectionFile = PgRaft.Server.Database.InspectionFile;
using RequestCode = PgRaft.Server.Protocol.RequestCode;

namespace PgRaft.Cli.Jobs;

internal sealed class HostNeeds(LocalServer server)
{
    public const string DamageTask = "find-damage";

    private const int MostNamesShown = 3;

    // A connection limit of -2 marks a database whose removal was interrupted.
    public const string Databases =
        "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1";

    // Only recent minor releases have output_plugin_libraries. A role or a database may have its
    // own value, and then no plugin counts as refused.
    private const string Plugins = $"""
        SELECT plugin, slot_name, coalesce(
            plugin <> ALL (SELECT btrim(name, ' "') FROM string_to_table(allowed, ',') name)
                AND allowed IS NOT NULL AND NOT EXISTS (
                    SELECT FROM pg_db_role_setting, unnest(setconfig) setting
                    WHERE starts_with(setting, 'output_plugin_libraries=')), false) AS is_refused
        FROM {UsersSlots.Relation}, current_setting('output_plugin_libraries', true) allowed
        WHERE plugin IS NOT NULL ORDER BY slot_name
        """;

    // The directory's content is checked, because the mount point of a missing volume exists and is
    // empty.
    private const string MissingTablespaces = """
        SELECT spcname FROM pg_tablespace
        WHERE spcname NOT IN ('pg_default', 'pg_global') AND NOT EXISTS (
            SELECT FROM pg_ls_dir('pg_tblspc/' || oid, true, false) entry
            WHERE starts_with(entry, 'PG_' || current_setting('server_version_num')::int / 10000))
        ORDER BY 1
        """;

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

    // Maps each problem to the databases or slots that have it, so that a thousand of them make one
    // finding.
    private readonly Dictionary<Problem, List<string>> _problems = [];
    private readonly List<string> _unsearched = [];

    private bool _isSuperuser;
    private KnownDamage? _known;
    private DamageSearch? _search;

    private readonly record struct Problem(
        string Severity, string Name, string Finding, string Advice);

    private IEnumerable<HostFinding> Findings => _problems.Select(each => new HostFinding(
        each.Key.Severity, each.Key.Name, Some(each.Value), each.Key.Finding, each.Key.Advice));

    /// <summary>Leaves the findings for the core. It fails if the server could not be
    /// asked.</summary>
    public void Record(JobFiles files)
    {
        if (!TrySearch(files, setsLacks: true))
        {
            throw NotAsked();
        }
    }

    /// <summary>The work of <see cref="DamageTask"/>. Returns the first damage, or an empty text.
    /// What the host lacks is left as it is, because the primary is not inspected at the same
    /// time, and would seem better.</summary>
    public string FindDamage(string directory)
    {
        using var files = new JobFiles(directory);
        bool isAsked = TrySearch(files, setsLacks: false);
        if (_known!.All is not [var first, ..])
        {
            return !isAsked ? throw NotAsked()
                : _unsearched.Count == 0 ? ""
                : throw new CommandException(
                    ExitCode.Unavailable, $"{Some(_unsearched)} could not be opened");
        }

        _ = CoreSocket.Ask(directory, RequestCode.ReadInspection);
        return $"{first.Place}: {first.Text}";
    }

    /// <summary>Prints the findings, for a server that has just become part of a cluster.</summary>
    public void Warn(Output output)
    {
        _ = TryInspect();
        foreach (var finding in Findings.Where(f => f.Severity != HostFinding.Notice))
        {
            output.Step("Warning", $"{finding.Finding}\n{"",-9} {finding.Advice}");
        }
    }

    private static string Some(List<string> names) => names.Count > MostNamesShown
        ? $"{string.Join(", ", names.Take(MostNamesShown))} and {names.Count - MostNamesShown} more"
        : string.Join(", ", names);

    private static Problem NotChecked(string cause) => new(
        HostFinding.Notice, "databases", $"locales and libraries were not checked: {cause}",
        $"Run: pgraft hba add --before 1 'local all {ReplicationLogin.Role} scram-sha-256'. That "
            + "role needs CONNECT on each database, and USAGE on the schemas of its collations. Or "
            + "let the server's system user log in as a superuser, by peer or with ~/.pgpass.");

    private static Problem RefusesPlugin(string plugin) => new(
        "critical", "output_plugin_libraries", $"this server does not allow the plugin {plugin}",
        "Add it to \"output_plugin_libraries\" on all servers, with \"pgraft config set\".");

    private static Problem LacksTablespace(string name) => new(
        "critical", "tablespace", $"this host lacks the directory of \"{name}\"",
        "Mount its volume, and restart this server. If the data is lost, run \"pgraft reinit\".");

    private static Problem LacksLocale(CommandException error) => new(
        "critical", "locale", $"this host lacks a locale: {error.Detail ?? error.Message}",
        "Install it (Debian: add it to /etc/locale.gen, and run locale-gen), and restart this "
            + "server. Until then applications fail when it is the primary.");

    private static Problem LacksLibrary(string library) => new(
        "critical", "library", $"this host lacks the library {library}",
        "Install the package that has it on the other hosts. If none has it, drop what needs it.");

    // A temporary error is not a finding, and must not replace the earlier findings.
    private bool IsPassing(CommandException error) => error.SqlState is { } state
        ? state[..2] is "40" or "53" or "57"
        : error.Code != ExitCode.Unavailable || server.Postmaster is null || server.IsStopping;

    private CommandException NotAsked() => new(
        ExitCode.Unavailable, Findings.FirstOrDefault()?.Text ?? "the server did not answer");

    // Damage is published however the inspection ends.
    private bool TrySearch(JobFiles files, bool setsLacks)
    {
        var known = _known = new(server.Data, files.Directory);
        HostFinding[]? lacks = null;
        try
        {
            bool isAsked = TryInspect();
            lacks = setsLacks && (isAsked || _problems.Count > 0) ? [.. Findings] : null;
            return isAsked;
        }
        finally
        {
            files.SetFindings(before => before is null && lacks is null && known.All is []
                ? null
                : InspectionFile.TextOf(known.Findings.Concat(lacks ?? InspectionFile.Parse(before)
                    .Findings.Where(f => f.Name != HostFinding.Damage))));
        }
    }

    private bool TryInspect()
    {
        try
        {
            bool hasFallback = HostLogin.HasFallback(server);
            using var session =
                hasFallback ? HostLogin.Open(server) : Session.OpenLocal(server, Session.Patient);
            _isSuperuser = HostLogin.IsSuperuser(session);
            if (_isSuperuser || hasFallback)
            {
                _search = _known is null ? null : new(server, session, _known);
                _search?.Begin();
                Inspect(session);
                _search?.Finish();
                return true;
            }

            Add(NotChecked("only a superuser may look at files"), "this server");
        }
        catch (CommandException e)
        {
            _problems.Clear();
            if (!IsPassing(e)
                && (_known is null || !DamageSearch.NoteError(_known, e, 0, "this server")))
            {
                Add(IsOfLocale(e) ? LacksLocale(e) : NotChecked(e.Message), "this server");
            }
        }

        return false;
    }

    private void Inspect(Session session)
    {
        bool hasVersions = session.IsTrue("current_setting('server_version_num')::int >= 150000");
        List<(string Library, string User)> libraries = [];
        foreach (var slot in session.Rows(Plugins))
        {
            libraries.Add(((string)slot!["plugin"]!, $"slot \"{slot["slot_name"]}\""));
            if ((bool)slot["is_refused"]!)
            {
                Add(RefusesPlugin(libraries[^1].Library), libraries[^1].User);
            }
        }

        foreach (var tablespace in session.Rows(MissingTablespaces))
        {
            Add(LacksTablespace((string)tablespace!["spcname"]!), "tablespace");
        }

        foreach (string database in session.Rows(Databases).Select(d => (string)d!["datname"]!))
        {
            string user = $"database \"{database}\"";
            libraries.AddRange(
                InspectDatabase(database, user, hasVersions).Select(library => (library, user)));
        }

        string directory = _isSuperuser
            ? RawText.Decode(
                session.Bytes("(SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR')"))
            : Installation.Find(server, server.Major ?? 0).Run(new("pg_config", "--pkglibdir"));
        string[] path = session.Setting("dynamic_library_path").Split(':');
        foreach (var users in libraries.GroupBy(each => each.Library, each => each.User))
        {
            if (!HasLibrary(users.Key, directory, path))
            {
                _problems[LacksLibrary(users.Key)] = [.. users];
            }
        }
    }

    // Searches for a library as PostgreSQL does. From release 18 on, PostgreSQL also looks for
    // "$libdir/name" along the path.
    private bool HasLibrary(string library, string directory, string[] path)
    {
        string name = server.Major >= 18 && library.Split('/') is ["$libdir", var last]
            ? last
            : library;
        return (name.Contains('/') ? [] : path).Select(place => $"{place}/{name}").Append(library)
            .Select(file => Path.Combine(server.Data, file.Replace("$libdir", directory)))
            .SelectMany(file => (string[])[file, $"{file}.so"])
            .Any(file => Libc.TryStat(file, followsLink: true) is { IsDirectory: false });
    }

    // Returns the libraries that the database's functions need.
    private string[] InspectDatabase(string database, string user, bool hasVersions)
    {
        bool isSearched = false;
        try
        {
            using var session = _isSuperuser
                ? Session.OpenLocal(server, Session.Patient, database)
                : HostLogin.OpenAsMember(server, database);
            _search?.Search(session, database);
            isSearched = true;
            var needs = session.Row(Needs);
            if (hasVersions)
            {
                CompareVersions(session.Row(OwnCollation), "the default collation", user);
            }

            foreach (var collation in needs["collations"]!.AsArray())
            {
                InspectCollation(session, (string)collation!, user);
            }

            return [.. needs["libraries"]!.AsArray().Select(library => (string)library!)];
        }
        catch (CommandException e) when (!IsPassing(e))
        {
            // A database that was dropped meanwhile needs nothing.
            if (e.SqlState != PostgresErrorCodes.InvalidCatalogName
                && _search?.NoteError(database, e) != true)
            {
                Add(IsOfLocale(e) ? LacksLocale(e) : NotChecked(e.Message), user);
                if (!isSearched)
                {
                    _unsearched.Add(user);
                }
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

    // The error's code is used, because messages may be translated. A login that refuses another
    // setting has the same code, but its message names no locale.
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

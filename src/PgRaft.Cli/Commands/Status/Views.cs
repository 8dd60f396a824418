// pgraft check and history.
// Threading: one caller; silent servers are asked at the same time. Failure: CommandException; a
// server that cannot be checked is a finding.
using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed class Views(ClusterAccess cluster, Output output)
{
    private const string Findings = """
        SELECT $1::integer AS node_id, severity, name, finding, advice,
            to_json(c) ->> 'code' AS code
        FROM pgraft.settings_check c WHERE severity IS NOT NULL
        """;

    // This is no finding, because scripts expect none of a sound cluster that never had checksums.
    private const string NoChecksums =
        "without data checksums, damaged pages go unnoticed. See damage.md to switch them on.";

    private const string HasInspectionFailed =
        "current_setting('pgraft.manage_replication')::boolean AND NOT pgraft.inspect_host()";

    // A reload only logs these errors, but the next start fails on them. Settings that need a
    // restart are left out, because a valid value that is pending also reads "could not be
    // applied". Only a superuser may read the files.
    private const string FileErrors = """
        SELECT $1::integer AS node_id, 'critical' AS severity, name,
            format('line %s of %s: %s', line, file, error) AS finding,
            'Correct it before the next start, and reload. The log has the cause.' AS advice,
            'file_error'
        FROM (
            SELECT coalesce(f.name, 'configuration'), f.sourcefile, f.sourceline, f.error
            FROM pg_file_settings f LEFT JOIN pg_settings s ON lower(s.name) = lower(f.name)
            WHERE s.context IS DISTINCT FROM 'postmaster'
            UNION ALL
            SELECT 'pg_hba.conf', coalesce(to_json(r) ->> 'file_name', current_setting('hba_file')),
                line_number, error
            FROM pg_hba_file_rules r) e (name, file, line, error)
        WHERE error IS NOT NULL
        """;

    // pgraft.conf has its own list, so a library that is added to postgresql.conf is not loaded.
    private const string IgnoredLibraries = """
        SELECT DISTINCT $1::integer, 'warning', 'shared_preload_libraries',
            format('line %s of %s has a library that is not loaded, because %s overrides it',
                f.sourceline, f.sourcefile, o.sourcefile),
            'Add the library in pgraft.conf too, or with "pgraft config set", and restart.',
            'library_not_loaded'
        FROM pg_file_settings f JOIN pg_file_settings o ON lower(o.name) = lower(f.name)
        WHERE lower(f.name) = 'shared_preload_libraries' AND o.sourcefile LIKE '%/pgraft.conf'
            AND f.seqno < o.seqno AND NOT string_to_array(translate(f.setting, ' "', ''), ',')
                <@ string_to_array(translate(
                    o.setting || ',' || current_setting('shared_preload_libraries'), ' "', ''), ',')
        """;

    private const string Changes = """
        SELECT number, at, kind, epoch, from_node, to_node, cause, ordered_by, from_lsn, to_lsn,
            extract(epoch FROM pause)::float8 AS pause_seconds
        FROM pgraft.failover_history ORDER BY number
        """;

    /// <param name="ofFiles">A finding from this host's files. It is shown even if no server
    /// answers.</param>
    public ExitCode Check(JsonObject? ofFiles)
    {
        var (result, findings, advice) = ExamineOrTell(ofFiles);
        QualifyByDamage(result, findings);
        result["findings"] = new JsonArray(findings);
        result["advice"] = new JsonArray([.. advice.Select(text => (JsonNode)text)]);
        var lines = findings
            .GroupBy(f => $"{f["severity"]}: {f["name"]}: {f["finding"]}\n  {f["advice"]}")
            .Select(same => $"node {string.Join(", ", same.Select(f => f["node_id"]))}: {same.Key}")
            .DefaultIfEmpty(SummaryRow.Of(result).State == "degraded"
                ? "No findings about settings or hosts. The line above has the cause; for a "
                    + "standby that lags, see status.md."
                : "No findings.")
            .Concat(advice.Select(text => $"Advice: {text}"));
        output.Result(
            result, string.Join('\n', [$"{result["state"]}: {result["reason"]}", .. lines]));
        var code = Status.CodeOf(result);
        return code == ExitCode.Done && findings.Any(f => (string?)f["severity"] != "notice")
            ? ExitCode.Degraded
            : code;
    }

    public ExitCode History()
    {
        var (changes, health) =
            cluster.Diagnose(session => (session.Rows(Changes), session.ReadHealth()));
        if (health.Quorum != true)
        {
            output.Step("Warning", "this member hears no leader, so recent changes may be missing");
        }

        output.Result(changes, HistoryText(changes, Output.Width));
        return ExitCode.Done;
    }

    /// <summary>Prints one line for each change. If the terminal is too narrow for that, the cause
    /// follows on lines of its own.</summary>
    public static string HistoryText(JsonArray changes, int width)
    {
        (string, Func<JsonNode, object?>)[] columns =
        [
            ("TIME", c => TextTable.Time(c["at"])), ("KIND", c => c["kind"]),
            ("FROM", c => c["from_node"]), ("TO", c => c["to_node"]),
            ("NO WRITES", c => (double?)c["pause_seconds"] is { } seconds ? $"{seconds:0.00} s"
                : c["from_node"] is null ? "" : "unknown"),
        ];
        string wide = TextTable.Of(
            changes, [.. columns, ("BY", c => c["ordered_by"]), ("CAUSE", c => c["cause"])]);
        if (wide.Split('\n').All(line => line.Length <= width))
        {
            return wide;
        }

        string[] lines = TextTable.Of(changes, columns).Split('\n');
        var rows = changes.Select((c, i) => lines[i + 1] + TextTable.Indented(
            $"{c!["cause"]}{(c["ordered_by"] is { } by ? $" (ordered by {by})" : "")}", width));
        return string.Join('\n', rows.Prepend(lines[0]));
    }

    // The leader may not have heard yet of what this check has just found.
    private static void QualifyByDamage(JsonObject database, JsonNode[] findings)
    {
        if (SummaryRow.Of(database) is { State: "healthy" } before
            && Array.Find(findings, f => (string?)f["name"] == "damage") is { } damage)
        {
            (database["state"], database["reason_code"]) = ("degraded", ReasonCodes.MemberTrouble);
            database["reason"] = $"{before.Reason}; node {damage["node_id"]}: its data is damaged";
        }
    }

    private static bool IsSilent(MemberRow member) => member.Role == "unknown";

    private Examination ExamineOrTell(JsonObject? finding)
    {
        try
        {
            return cluster.Diagnose(session => Examine(session, finding));
        }
        catch (CommandException e) when ((string?)finding?["severity"] == "critical")
        {
            throw e.With(e.Code, $"{finding["name"]}: {finding["finding"]}. {finding["advice"]}");
        }
    }

    private Examination Examine(Session session, JsonObject? ofFiles)
    {
        var result = session.Row("""
            SELECT state, takes_writes, reason, to_json(d) ->> 'reason_code' AS reason_code
            FROM pgraft.database d
            """);
        RestoreReason.Apply(result, cluster.Server);
        PoolerReport.Qualify(result, cluster, session);
        if (SummaryRow.Of(result).State == "healthy")
        {
            BackupReport.Qualify(result, BackupState.Read(session));
        }

        string[] advice = session.Setting("data_checksums") == "off" ? [NoChecksums] : [];
        var (servers, logins) = (ServersOf(session).ToArray(), new LoginComparison());
        JsonNode[] findings =
        [
            .. ofFiles is null ? [] : (JsonNode[])[ofFiles],
            .. StopUnit.Of(cluster.Server)?.Finding() is { } ofUnit ? (JsonNode[])[ofUnit] : [],
            .. MemoryLimit.FindingsOf(cluster.Server),
            .. PoolerReport.FindingsOf(cluster, session),
            .. PoolerRoles.FindingsOf(session),
            .. SummaryRow.Of(result).TakesWrites == true ? Fulfilled.FindingsOf(session) : [],
            .. FindingsOfAll(servers, session, logins),
            .. logins.Findings(
                servers.FirstOrDefault(m => m.Role == "primary")?.NodeId),
        ];
        return new(result, findings, advice);
    }

    private IEnumerable<MemberRow> ServersOf(Session session) =>
        cluster.Members(session).Where(m => m.Role != "witness");

    // A lost host never refuses a connection, so the silent servers are waited for at the same
    // time. The others take turns, because each check takes a WAL sender on every other server.
    private IEnumerable<JsonNode> FindingsOfAll(
        MemberRow[] servers, Session asked, LoginComparison logins)
    {
        int askedId = (int)asked.Value("current_setting('pgraft.node_id')::integer")!;
        bool IsAsked(MemberRow member) => member.NodeId == askedId;

        var silent = servers.Select(member => IsSilent(member) && !IsAsked(member)
            ? Task.Factory.StartNew(
                () => FindingsOf(member, open: null, logins), TaskCreationOptions.LongRunning)
            : null).ToArray();
        var others = servers.Select((member, i) => silent[i] is null
            ? FindingsOf(member, IsAsked(member) ? asked : null, logins)
            : null).ToArray();
        return others.SelectMany((found, i) => found ?? silent[i]!.GetAwaiter().GetResult());
    }

    private Session Open(MemberRow member)
    {
        var session = member.Server is { } address
            && cluster.Login is { } login
            ? login.Open(address, IsSilent(member) ? Session.Brief : Session.Patient)
            : throw new CommandException(ExitCode.Unavailable, "its address or login is not known");
        session.Seconds = Session.Patient;
        return session;
    }

    // A session on this host's own server has no TLS.
    private IEnumerable<JsonNode> FindingsOfCertificate(MemberRow member, Session session)
    {
        try
        {
            using var other = session.Certificates is [] && member.Server is { } address
                ? cluster.Login?.Open(address, Session.Brief)
                : null;
            return ServedCertificate.FindingsOf(
                member.NodeId, (other ?? session).Certificates, DateTimeOffset.UtcNow);
        }
        catch (CommandException e)
        {
            return
            [
                FindingRow.Of(
                    member.NodeId, "notice", "ssl_cert_file",
                    $"the certificate that clients get is unknown: {e.Message}",
                    "Run \"pgraft check\" on another host."),
            ];
        }
    }

    private IEnumerable<JsonNode> FindingsOfBackups(int id, Session session)
    {
        using var slow = new Timer(
            _ => output.Progress("Waiting", $"node {id} asks the backups' repository"), null,
            TimeSpan.FromSeconds(10), Timeout.InfiniteTimeSpan);
        return BackupReport.FindingsOf(id, session);
    }

    private IEnumerable<JsonNode> FindingsOf(
        MemberRow member, Session? open, LoginComparison logins)
    {
        int id = member.NodeId;
        try
        {
            using var other = open is null ? Open(member) : null;
            var session = (other ?? open)!;
            string query = HostLogin.IsSuperuser(session)
                ? $"{Findings} UNION ALL {FileErrors} UNION ALL {IgnoredLibraries}"
                : Findings;
            logins.Read(id, session);
            bool hasFailed = session.MayCall("pgraft.inspect_host")
                && session.IsTrue(HasInspectionFailed);
            var rows = session.Rows(query, id).Select(row => row!.DeepClone())
                .Concat(FindingsOfCertificate(member, session))
                .Concat(RotationPlan.FindingsOf(id, session))
                .Concat(FindingsOfBackups(id, session));
            return !hasFailed ? rows : rows.Append(FindingRow.Of(
                id, "unknown", "successor",
                "its host was not inspected just now, so locales and libraries may have changed",
                "The server's log has the reason. Run \"pgraft check\" again."));
        }
        catch (CommandException e)
        {
            var activity = cluster.Activity?.NodeId == id ? cluster.Activity : null;
            return
            [
                FindingRow.Of(
                    id, "unknown", "server", $"it was not checked: {activity?.Text ?? e.Message}",
                    activity is null
                        ? RemedyForUnchecked(id, e)
                        : "Let the server run until that is done. A restart begins a copy again."),
            ];
        }
    }

    private static string RemedyForUnchecked(int id, CommandException error) =>
        error.SqlState == PostgresErrorCodes.UndefinedFile
            && error.Message.Contains("$libdir/pgraft", StringComparison.Ordinal)
            ? "pgraft's package is missing on its host. Install it before that server restarts."
            : "Start its server, or run \"pgraft check\" on its host. If that is lost "
                + $"permanently, run \"pgraft remove {id}\", and have another join.";

    private sealed record Examination(JsonObject Database, JsonNode[] Findings, string[] Advice);
}

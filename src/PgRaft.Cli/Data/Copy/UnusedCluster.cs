// Whether a data directory holds nothing that a user has made, like the cluster that Debian's
// package creates. Only such data is replaced without asking.
//
// The contents decide, and not the counters: autovacuum uses up object ids and transaction ids even
// in a cluster that was never used. The files are looked at first, so a stopped server that has a
// table is never started. Its catalogs are then read in single-user mode, without its settings.
// Threading: one thread. Failure: none; what cannot be looked at counts as used.
using System.Globalization;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal sealed class UnusedCluster(Installation installation)
{
    // Each object that a user creates has at least this id, and so has its file.
    private const int FirstUserOid = 16384;
    private const string Finding = "it has ";

    // Schemas for temporary tables do not count, because sessions leave them behind. Large objects
    // are checked separately, because they can have any id.
    private static readonly string Check = $"""
        DO $$ DECLARE list regclass; object text; BEGIN
            FOR list IN SELECT attrelid FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
                WHERE attname = 'oid' AND relkind = 'r' AND attrelid < {FirstUserOid}
                    AND relname <> 'pg_largeobject_metadata'
                ORDER BY relisshared DESC, attrelid
            LOOP
                EXECUTE format('SELECT pg_describe_object(tableoid, oid, 0) FROM %s o WHERE %s',
                    list, 'oid >= {FirstUserOid}' || CASE list::text
                        WHEN 'pg_namespace' THEN ' AND nspname !~ ''^pg_''' ELSE '' END)
                    INTO object;
                IF object IS NOT NULL THEN RAISE '{Finding}the %', object; END IF;
            END LOOP;
            IF EXISTS (SELECT FROM pg_largeobject_metadata) THEN
                RAISE '{Finding}a large object';
            ELSIF EXISTS (SELECT FROM pg_prepared_xacts) THEN
                RAISE '{Finding}a prepared transaction';
            END IF;
        END $$
        """.ReplaceLineEndings(" ");

    private static readonly string[] Databases = ["postgres", "template1"];

    private static readonly (string Path, string Meaning)[] Signs =
    [
        ("standby.signal", "it is a standby"), ("recovery.signal", "it is being recovered"),
        ("backup_label", "it is a backup"), ("pg_tblspc", "it has a tablespace"),
        ("pg_replslot", "it has a replication slot"),
        ("pg_wal/archive_status", "it has WAL for an archive"),
    ];

    /// <summary>Returns null if the data is unused. A running server is asked only about the
    /// database postgres, so <see cref="WhyUsed(string)"/> checks again before anything is
    /// deleted.</summary>
    public string? WhyUsed(LocalServer server) => server.Postmaster is null
        ? WhyUsed(server.Data)
        : Attempt(() =>
        {
            if (InFiles(server.Data) is { } reason)
            {
                return reason;
            }

            // Once that server has stopped, these programs could not repeat the check.
            if (server.Major != installation.ReadMajor())
            {
                return $"it is of another major version, {server.Major}";
            }

            using var session = Session.OpenLocal(server, Session.Patient);
            return session.Execute(Check);
        });

    /// <summary>Does the same for a directory in which no server runs.</summary>
    public string? WhyUsed(string directory) => Attempt(() => InFiles(directory)
        ?? Databases.Select(name => InCatalogs(directory, name)).FirstOrDefault(r => r != null));

    private static string? Attempt(Func<string?> look)
    {
        try
        {
            return look();
        }
        catch (Exception e) when (e is CommandException or IOException
            or UnauthorizedAccessException)
        {
            return e.Message.StartsWith(Finding, StringComparison.Ordinal)
                ? e.Message
                : $"its contents could not be read: {e.Message}";
        }
    }

    private static string? InFiles(string directory)
    {
        static bool IsOfUser(string path) => long.TryParse(
            Path.GetFileName(path).Split('_', '.')[0], CultureInfo.InvariantCulture, out long id)
            && id >= FirstUserOid;

        bool Has(string name) =>
            File.Exists($"{directory}/{name}") || Files.List($"{directory}/{name}").Length > 0;

        string[] databases = Files.List($"{directory}/base");
        return !File.Exists($"{directory}/PG_VERSION") ? "it is no data directory"
            : new FileInfo($"{directory}/pg_wal").LinkTarget is not null ? "its WAL is elsewhere"
            : databases.Any(IsOfUser) ? "it has a database of its own"
            : databases.SelectMany(Files.List).Any(IsOfUser) ? "it has a table"
            : Signs.FirstOrDefault(sign => Has(sign.Path)).Meaning;
    }

    private string? InCatalogs(string directory, string database)
    {
        var result = Programs.TryRun(
            "/bin/sh",
            [
                "-c", "printf '%s\\n' \"$0\" | \"$@\"", Check, installation.PathOf("postgres"),
                "--single", "-D", directory, "-c", "config_file=/dev/null",
                "-c", "exit_on_error=on", "-c", "lc_messages=C", "-c", "log_line_prefix=",
                "-c", "shared_buffers=1MB", "-c", "search_path=pg_catalog", database,
            ]);
        string? fatal = result.Errors.Split('\n')
            .FirstOrDefault(line => line.StartsWith("FATAL:", StringComparison.Ordinal));
        return result.Status == 0
            ? null
            : throw new CommandException(
                ExitCode.Failed, fatal?["FATAL:".Length..].Trim() ?? result.Errors);
    }
}

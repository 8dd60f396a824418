// Takes changes of the cluster's settings, login rules and rules of failover to the repository
// without waiting for the next backup. The primary puts the cluster's files (ClusterFiles.cs) into
// the row of the plan, so they are archived with the WAL, and a restore finds those of its target.
// Threading: one process on a host, by a lock. Failure: CommandException or IOException; the next
// inspection tries again.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal static class LaterState
{
    // The state includes all stored keys. A larger state is not saved this way, because each change
    // of a setting would cost too much WAL.
    private const int MostBytes = 16 << 20;

    private const string ChangedDigest = """
        (SELECT digest FROM pgraft.backup_plan, hashtextextended(concat(
            ARRAY(SELECT (name, value) FROM pgraft.config ORDER BY name),
            ARRAY(SELECT (file, rule) FROM pgraft.login_rules ORDER BY file, number),
            (SELECT (mode, standbys, failover_after, max_lag_bytes) FROM pgraft.failover)),
            0) digest
        WHERE digest IS DISTINCT FROM state_digest)
        """;

    private const string Store = """
        UPDATE pgraft.backup_plan SET state_digest = $1::bigint, state_saved_at = $2::timestamptz,
            state = decode($3, 'base64'), settings = decode($4, 'base64')
        """;

    // The file's time of modification says when the backup saved the state, because pgBackRest
    // restores the times of files.
    private const string Newer = """
        SELECT encode(state, 'base64') AS state, encode(settings, 'base64') AS settings
        FROM pgraft.backup_plan, pg_stat_file($1) file
        WHERE state IS NOT NULL AND state_saved_at > file.modification
        """;

    /// <param name="server">The primary.</param>
    /// <param name="local">A superuser's session on it.</param>
    public static void Keep(LocalServer server, Session local)
    {
        string directory = PgBackRest.DirectoryOf(server);
        using var exclusive = FileLock.TryTake($"{directory}/state.lock");
        if (exclusive is null || local.Value(ChangedDigest) is not { } digest)
        {
            return;
        }

        var files = new ClusterFiles(directory);
        try
        {
            var savedAt = local.Value("clock_timestamp()");
            files.Write(local);
            bool fits = Files.Find(files.State)!.Size <= MostBytes;
            string? Text(string path) =>
                fits ? Convert.ToBase64String(Files.ReadBytes(path)) : null;

            local.Execute("""
                BEGIN READ WRITE; SET LOCAL synchronous_commit = local;
                SET LOCAL log_parameter_max_length = 0
                """);
            local.Execute(Store, digest, savedAt, Text(files.State), Text(files.Settings));
            local.Execute("COMMIT");
        }
        finally
        {
            Files.Delete(files.Directory);
        }
    }

    /// <summary>Replaces the files of a backup if the recovered database has newer ones.</summary>
    public static void Take(Session recovered, ClusterFiles files)
    {
        if (recovered.Rows(Newer, files.State) is [{ } row])
        {
            Files.Write(
                files.Settings, Convert.FromBase64String((string)row["settings"]!),
                Files.OwnerOnly);
            Files.Write(
                files.State, Convert.FromBase64String((string)row["state"]!), Files.OwnerOnly);
        }
    }
}

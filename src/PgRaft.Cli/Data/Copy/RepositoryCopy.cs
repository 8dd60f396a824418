// The backup from which "join" and "reinit" fill a standby with --from-backup.
//
// It must lie on the primary's own history, whatever else the repository has. It must have exactly
// the primary's tablespaces, because the WAL names a later one by its path, where this host may
// have old data. Its configuration files are outdated, so the primary's take their place.
// Threading: one thread. Failure: CommandException; the caller removes the unfinished copy.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal sealed record RepositoryCopy(BackupPlan Plan, StoredBackup Backup, int Tablespaces)
{
    private const string OrCopy = "Without --from-backup, the primary is copied.";
    private const string BackUp = $"Run \"pgraft backup\" on a member's host. {OrCopy}";

    private const string Situation = """
        SELECT system_identifier::text AS id, pg_walfile_name(pg_current_wal_lsn()) AS segment,
            array(SELECT oid::text FROM pg_tablespace
                WHERE starts_with(pg_tablespace_location(oid), '/'::text)) AS tablespaces
        FROM pg_control_system()
        """;

    private const string ConfigFiles = """
        SELECT name FROM pg_ls_dir('.'::text, true, false) name
        WHERE name LIKE '%.conf' AND NOT (pg_stat_file(name, true)).isdir
        """;

    /// <summary>Changes nothing, and refuses if no backup fits.</summary>
    /// <param name="primary">A session on the primary.</param>
    /// <param name="keys">They open the backups' plan.</param>
    /// <param name="isMember">Whether this server knows the cluster's timelines. One that joins
    /// follows the highest in the archive.</param>
    public static RepositoryCopy Choose(Session primary, PlanKeys keys, bool isMember)
    {
        var plan = (BackupPlan.CanExist(primary) ? PlanStore.Of(primary).Read(keys) : null)
            ?? throw BackupPlan.NotSetUp();
        Require(
            primary.Setting("restore_command") != "",
            "the cluster has no restore_command for the WAL since the backup", OrCopy);
        var own = primary.Row(Situation);
        uint timeline = Wal.TimelineOf((string)own["segment"]!)!.Value;
        var forks = timeline == 1 ? [] : Wal.ParseHistory(
            RawText.Decode(Read(primary, $"{Wal.Directory}/{timeline:X8}.history")));

        using var reader = new RepositoryReader(plan.Place, member: null);
        var tool = reader.Tool with { Program = plan.Program };
        var backup = Choose(Catalog.Read(tool), (string)own["id"]!, timeline, forks, isMember);
        var tablespaces = own["tablespaces"]!.AsArray();
        RequireTablespaces(tool, backup, tablespaces.Select(oid => $"{oid}"));
        return new(plan, backup, tablespaces.Count);
    }

    public static void RequireTablespaces(
        PgBackRest tool, StoredBackup backup, IEnumerable<string> oids)
    {
        var saved = NewTablespaces.SavedIn(tool, backup.Label);
        Require(
            oids.ToHashSet().SetEquals(saved.Select(each => $"{each!["oid"]}")),
            $"a tablespace was created or dropped since backup {backup.Label}", BackUp);
    }

    public static StoredBackup Choose(
        Catalog catalog, string systemId, uint timeline, Fork[] forks, bool isMember)
    {
        Require(
            catalog.SystemId == systemId,
            "the repository that this host sees has another database", OrCopy);
        Require(
            isMember || catalog.Timeline <= timeline,
            $"a new server would follow the repository's timeline {catalog.Timeline}, which is "
                + "not this cluster's",
            OrCopy);
        return catalog.Along(timeline, forks).Usable.LastOrDefault(backup => !backup.HasErrors)
            ?? throw new CommandException(
                ExitCode.Refused, "the repository has no sound backup of this cluster's history",
                BackUp);
    }

    /// <param name="directory">The empty directory to fill.</param>
    /// <param name="tablespaces">Where each tablespace goes, as OID=PATH.</param>
    /// <param name="cluster">The cluster, as this host's server reaches it.</param>
    /// <param name="output">Receives the progress.</param>
    public void Fill(string directory, string[] tablespaces, ClusterAccess cluster, Output output)
    {
        // pgBackRest would restore a tablespace that has no new place to its former one.
        Require(tablespaces.Length == Tablespaces, "the tablespaces have just changed", BackUp);
        PgBackRest tool;
        Dictionary<string, byte[]> files;
        using (var primary = cluster.OpenPrimary())
        {
            // The server's restore_command needs this configuration from its first start.
            tool = Plan.Configure(cluster.Server, primary);
            files = primary.Rows(ConfigFiles).Select(row => Path.GetFileName($"{row!["name"]}"))
                .ToDictionary(name => name, name => Read(primary, name));
        }

        output.Step("Copy", $"from backup {Backup.Label} in {Plan.Place.Name}");
        (tool with { Progress = new Estimate(output, "Copy").Show }).Run(
        [
            "restore", $"--pg1-path={directory}", $"--set={Backup.Label}",

            // Newer releases otherwise check the backup against the archive's highest timeline.
            // The settings that they write for this recovery are replaced below.
            "--target-timeline=current",
            .. tablespaces.Select(map => $"--tablespace-map={map}"),
        ]);
        Files.Delete(new ClusterFiles(directory).Directory);
        foreach (var (name, content) in files)
        {
            Files.Delete($"{directory}/{name}");
            Files.Write($"{directory}/{name}", content, Files.OwnerOnly);
        }
    }

    private static byte[] Read(Session primary, string path) => Convert.FromBase64String(
        primary.Execute("SELECT encode(pg_read_binary_file($1::text), 'base64'::text)", path)!);

    private static void Require(bool condition, string problem, string hint)
    {
        if (!condition)
        {
            throw new CommandException(ExitCode.Refused, problem, hint);
        }
    }
}

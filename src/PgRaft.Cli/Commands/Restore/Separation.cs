// What makes a restored cluster a separate one, which can run beside the cluster that made the
// backups. Nothing of it may act in the other's name: no command of the archive, no hook that moves
// an address, no subscription and no scheduled job.
//
// The changes are settings of the new cluster, so they also hold on hosts that join it later. They
// are in its files and its state before its first start.
// Threading: one thread. Failure: CommandException; each method can be repeated.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Consensus.Recovery;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

/// <param name="saved">The settings of the other cluster's primary.</param>
internal sealed class Separation(Enrollment saved)
{
    private static readonly string[] Hooks =
    [
        "restore_command", "archive_cleanup_command", "recovery_end_command",
        "pgraft.clone_command", "pgraft.role_change_command",
    ];

    // These libraries stay loaded, because their tables need them. The setting 0 stops their jobs.
    private static readonly (string Library, string Setting, string Usual)[] Schedulers =
    [
        ("pg_cron", "cron.max_running_jobs", "5"),
        ("timescaledb", "timescaledb.max_background_workers", "8"),
    ];

    // These are preloaded for their workers, and no setting stops those.
    private static readonly string[] Workers =
        ["pg_partman_bgw", "pglogical", "spock", "pg_net", "pg_task", "pg_squeeze"];

    private static readonly string[] WithoutJobs =
        ["pg_stat_statements", "auto_explain", "pg_prewarm", "passwordcheck", "pgaudit"];

    /// <summary>The settings that differ from the other cluster's.</summary>
    public Dictionary<string, string> Settings
    {
        get
        {
            var all = Hooks.Concat(saved.Major > 14 ? ["archive_library"] : [])
                .ToDictionary(name => name, _ => "");
            all["archive_command"] = BackupEnd.NoArchive;
            foreach (var scheduler in Schedulers.Where(each => Loaded.Contains(each.Library)))
            {
                all[scheduler.Setting] = "0";
            }

            // The list is always set, because a longer one may await a restart in the state.
            all[Libraries.Setting] = string.Join(
                ',', Preloaded.Split(',').Where(entry => !Workers.Contains(NameOf(entry))));
            return all;
        }
    }

    /// <summary>Says what does not run, and how it is turned on.</summary>
    public IEnumerable<(string Step, string Text)> Remarks =>
    [
        .. Schedulers.Where(each => Loaded.Contains(each.Library)).Select(each => (
            "Jobs",
            $"those of {each.Library} are off. To turn them on: pgraft config set {each.Setting}="
                + $"{saved.Settings.GetValueOrDefault(each.Setting, each.Usual)}, and restart")),
        .. Loaded.Intersect(Workers).Select(name => (
            "Jobs", $"{name} is not loaded. To turn it on, add it to {Libraries.Setting} with "
                + "\"pgraft config set\", and restart")),
        .. Loaded.Except([.. Workers, .. WithoutJobs, .. Schedulers.Select(each => each.Library)])
            .Select(name => ("Warning", $"if the library {name} has jobs, they run here too")),
    ];

    private string Preloaded => saved.Settings.GetValueOrDefault(Libraries.Setting, "pgraft");

    private IEnumerable<string> Loaded => Libraries.OfUser(Preloaded).Select(NameOf);

    /// <summary>Changes the recovered copy, in which no worker runs. A subscription also loses its
    /// slot's name, so that dropping it leaves the other cluster's slot at the publisher. The
    /// shared catalog is changed directly, because ALTER SUBSCRIPTION needs a session in each
    /// database, and a database may admit none.</summary>
    public static void CutTies(Session copy) => copy.Execute("""
        UPDATE pg_subscription SET subenabled = false, subslotname = NULL;
        SELECT count(pgraft.remove_pooler(name)) FROM pgraft.poolers
        """);

    /// <summary>Writes the state from which the cluster of that name begins.</summary>
    public void WriteState(string from, string to, string name)
    {
        Files.Delete(to);
        SeparateBackup.Write(
            from, to, name,
            [
                .. Settings.Where(s => ClusterSettings.IsAllowed(new(s.Key, s.Value)))
                    .Select(s => new SettingChange(s.Key, s.Value)),
            ]);
    }

    /// <summary>Takes the other cluster's values out of the backup's configuration files, so that
    /// "pgraft config unset" does not bring them back.</summary>
    public void ClearFiles(string data)
    {
        string[] files = [$"{data}/postgresql.conf", $"{data}/postgresql.auto.conf"];
        foreach (string file in files.Where(Files.Exists))
        {
            Files.Edit(file, text => ConfigText.Filter(text, name => !Settings.ContainsKey(name)));
        }
    }

    /// <summary>Returns the settings with which the first server is configured.</summary>
    public Enrollment Apply() => saved with
    {
        Settings = Settings.UnionBy(saved.Settings, s => s.Key).ToDictionary(),
        RawSettings = saved.RawSettings?.ExceptBy(Settings.Keys, s => s.Key).ToDictionary(),
    };

    public void Tell(Session local, Output output)
    {
        if (local.Value("(SELECT string_agg(subname::text, ', '::text) FROM pg_subscription)")
            is { } names)
        {
            output.Step(
                "Jobs",
                $"these subscriptions are off: {names}. To turn one on, give it a slot of its own "
                    + "with ALTER SUBSCRIPTION, and ENABLE it");
        }

        foreach (var (step, text) in Remarks)
        {
            output.Step(step, text);
        }

        output.Step(
            "Backups",
            "this separate cluster has none, and archives nothing. For its own, run \"pgraft "
                + "backup setup\" with another repository");
    }

    private static string NameOf(string entry) =>
        Path.GetFileNameWithoutExtension(entry.Trim(' ', '"'));
}

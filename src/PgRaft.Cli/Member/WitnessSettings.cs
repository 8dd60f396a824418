// A witness's settings: its own file, overridden by those of the cluster's settings that matter to
// a leader. These are kept in a second file, because some are needed before the log has been read.
// Threading: one thread. Failure: CommandException or PgraftException for its own file. If it would
// not start with the cluster's values, they are left out, with a warning.
using PgRaft.Cli.Host;
using PgRaft.Core;
using PgRaft.Server.Hosting;
using PgRaft.Server.Logging;
using PgRaft.Server.Settings;

namespace PgRaft.Cli.Member;

internal sealed class WitnessSettings(LocalServer witness)
{
    public string OwnFile => $"{witness.Home}/witness.conf";

    private string ClusterFile => $"{witness.Home}/cluster.conf";

    public static bool NeedsRestart(string setting) =>
        setting is "pgraft.election_timeout" or "pgraft.heartbeat_interval";

    public static bool Matters(string setting) => NeedsRestart(setting)
        || setting is "pgraft.snapshot_interval" or "pgraft.max_log_entries" or "pgraft.batch_size"
            or "pgraft.max_batch_delay" or "pgraft.compaction_threshold" or "pgraft.max_value_size";

    public Dictionary<string, string> ReadOwn() => Files.Exists(OwnFile)
        ? ConfigText.Parse(File.ReadAllText(OwnFile), OwnFile)
        : throw new CommandException(
            ExitCode.Failed, $"there is no \"{OwnFile}\"",
            "Check -D, or run \"pgraft join --witness\" first.");

    /// <summary>Saves the cluster's settings, and returns whether any of them has
    /// changed.</summary>
    public bool KeepOfCluster(IEnumerable<(string Name, string Value)> settings)
    {
        string text = string.Concat(settings.Where(s => Matters(s.Name))
            .OrderBy(s => s.Name, StringComparer.Ordinal)
            .Select(s => ConfigText.Line(s.Name, s.Value)));
        if (text == Files.Read(ClusterFile))
        {
            return false;
        }

        Files.Write(ClusterFile, text);
        return true;
    }

    public HostOptions ReadOptions(Action<string> warn)
    {
        var own = ReadOwn();
        try
        {
            return OptionsOf(ConfigText.Parse(Files.Read(ClusterFile), ClusterFile)
                .Where(s => Matters(s.Key)).UnionBy(own, s => s.Key).ToDictionary());
        }
        catch (Exception e) when (e is CommandException or PgraftException)
        {
            var options = OptionsOf(own);
            warn($"it goes without the cluster's settings: {ErrorText.Of(e)}");
            return options;
        }
    }

    private HostOptions OptionsOf(Dictionary<string, string> values)
    {
        var settings = new NodeSettings(values);
        string build = BuildName.Of(typeof(WitnessSettings));
        var options = settings.ToOptions(witness.RaftDirectory, BuildName.ReleaseOf(build)) with
        {
            IsWitness = true,
            Build = build,
        };
        return settings.Unused.FirstOrDefault() is { } name
            ? throw new CommandException(
                ExitCode.Failed, $"a witness has no setting {name}", $"Correct {OwnFile}.")
            : options;
    }
}

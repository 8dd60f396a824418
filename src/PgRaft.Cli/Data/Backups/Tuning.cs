// The options with which pgBackRest is fast, as far as the user has not set them.
//
// Each request to a bucket waits for the network, so a bucket gets more processes than the host has
// processors. Backups and archiving run beside the primary's clients, and get fewer than a restore.
// Threading: immutable. Failure: none.
namespace PgRaft.Cli.Data;

/// <param name="options">The user's lines, which may have sections for single commands.</param>
/// <param name="isTuned">If it is false, only reading the repository is tuned.</param>
/// <param name="processors">How many processors this host has.</param>
internal sealed class Tuning(string options, bool isTuned, int processors)
{
    private const string Async = "archive-async";

    /// <summary>Block-incremental backups exist since 2.46, but errors in restoring them were
    /// corrected until this release.</summary>
    public static readonly Version WithBlocks = new(2, 55);

    private static readonly int[] Repos = [1, 2];

    public bool PushesAhead => Given("archive-push", Async) is { } value ? value == "y" : isTuned;

    public bool GetsAhead => Given("archive-get", Async) != "n";

    /// <summary>Sections of pgBackRest's configuration. The status quotes the archiver's
    /// standard error, which newer releases leave empty by default.</summary>
    public string Lines =>
        Section("restore", Processes(processors, forBucket: 8, most: 16))
        + Section(
            "archive-get", Processes(processors / 2, forBucket: 8, most: 8),
            ("archive-get-queue-max", "512MB"))
        + Section(
            "archive-push", Processes(processors / 4, forBucket: 8, most: 8),
            ("log-level-stderr", "warn"))
        + (!isTuned ? ""
            : Section(
                "backup",
                [
                    Processes(processors / 4, forBucket: 8, most: 8),
                    .. Repos.Where(MayBundle).Select(repo => ($"repo{repo}-bundle", "y")),
                ]));

    private bool HasBucket =>
        Repos.Any(repo => Given("backup", $"repo{repo}-type") is not (null or "posix" or "cifs"));

    /// <summary>Whether only the hosts' versions decide about block-incremental backups.</summary>
    public bool WantsBlocks(int repo) => isTuned && MayBundle(repo)
        && Given("backup", $"repo{repo}-bundle") != "n"
        && Given("backup", $"repo{repo}-block") is null;

    // An option of a repository that does not exist would create it, at pgBackRest's default path.
    private bool MayBundle(int repo) => Given("backup", $"repo{repo}-path") is not null
        && Given("backup", $"repo{repo}-hardlink") != "y";

    private (string, string) Processes(int share, int forBucket, int most) =>
        ("process-max", $"{Math.Clamp(share, HasBucket ? forBucket : 2, most)}");

    private string Section(string command, params (string Name, string Value)[] defaults) =>
        $"[{PgBackRest.Stanza}:{command}]\n" + string.Concat(defaults
            .Where(line => Given(command, line.Name) is null)
            .Select(line => $"{line.Name}={line.Value}\n"));

    private string? Given(string command, string name)
    {
        string? general = null;
        string section = "";
        foreach (string line in options.Split('\n', StringSplitOptions.TrimEntries))
        {
            section = line is ['[', .. var title, ']'] ? $"{title}:".Split(':')[1] : section;
            if (line.Split('=', 2, StringSplitOptions.TrimEntries) is [var key, var value]
                && key == name)
            {
                if (section == command)
                {
                    return value;
                }

                general = section == "" ? value : general;
            }
        }

        return general;
    }
}

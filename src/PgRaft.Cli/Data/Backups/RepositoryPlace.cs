// Where the backups are: what the user has given, as lines of pgBackRest's configuration.
// Threading: immutable. Failure: CommandException. The lines have secrets, so no message quotes a
// value of the user's file.
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Data;

/// <param name="Name">The repository's name, as it is shown to the user.</param>
/// <param name="Options">Lines of NAME=VALUE.</param>
internal sealed partial record RepositoryPlace(string Name, string Options)
{
    private const int MostFileBytes = 65_536;

    /// <summary>Returns the repository that the options name, or null if they name none. The file
    /// belongs to the caller, so this must run before root becomes the server's user.</summary>
    public static RepositoryPlace? Read(string? place, string? file) => (place, file) switch
    {
        (null, null) => null,
        (null, _) => throw new CommandException(
            ExitCode.Usage, "--repo-options needs --repo", "Name the repository too."),
        _ => Parse(place, file is null ? "" : ReadFile(file)),
    };

    /// <param name="place">A directory, or a bucket with a path.</param>
    /// <param name="fileText">The user's own options, which override those of the place.</param>
    public static RepositoryPlace Parse(string place, string fileText)
    {
        string name = place.Trim().TrimEnd('/');
        var options = OptionsOf(name);
        foreach (var (index, raw) in fileText.TrimStart('\uFEFF').Split('\n').Index())
        {
            if (raw.Trim() is var line && line is "" or "[global]" or ['#', ..])
            {
                continue;
            }

            var parts = Assignment().Match(line);
            string option = parts.Groups[1].Value.ToLowerInvariant();
            options[option] = parts.Success && !OfPgraft().IsMatch(option)
                ? parts.Groups[2].Value
                : throw new CommandException(
                    ExitCode.Usage,
                    parts.Success
                        ? $"pgraft sets {option} itself"
                        : $"line {index + 1} of the repository's options is not NAME=VALUE",
                    "The file has only global options of pgBackRest, for one repository. Use "
                        + "--keep for retention.");
        }

        return new(name, string.Concat(options.Select(o => $"{o.Key}={o.Value}\n")));
    }

    private static string ReadFile(string file)
    {
        using var reader = new StreamReader(file);
        char[] text = new char[MostFileBytes + 1];
        return reader.ReadBlock(text) is var length and <= MostFileBytes
            ? new string(text, 0, length)
            : throw new CommandException(
                ExitCode.Usage, $"\"{file}\" has more than 64 kB", "Check --repo-options.");
    }

    private static OrderedDictionary<string, string> OptionsOf(string place)
    {
        var parts = Place().Match(place).Groups;
        if (!parts[0].Success)
        {
            throw new CommandException(
                ExitCode.Usage, $"\"{place}\" cannot be a repository",
                "Give a directory by its whole path, or s3://BUCKET/PATH, gs://BUCKET/PATH or "
                    + "azure://CONTAINER/PATH. Keys go into the file of --repo-options.");
        }

        var options = new OrderedDictionary<string, string>
        {
            ["repo1-path"] = parts["path"].Success ? parts["path"].Value : "/",
            ["compress-type"] = "lz4",
        };
        if (parts["kind"].Success)
        {
            string kind = parts["kind"].Value.ToLowerInvariant().Replace("gs", "gcs");
            options["repo1-type"] = kind;
            options[$"repo1-{kind}-{(kind == "azure" ? "container" : "bucket")}"] =
                parts["bucket"].Value;
        }

        return options;
    }

    [GeneratedRegex(
        @"^(?:(?<kind>(?i:s3|gs|azure))://(?<bucket>[A-Za-z0-9._-]+)(?<path>/\P{Cc}+)?"
        + @"|(?<path>/\P{Cc}+))\z")]
    private static partial Regex Place();

    [GeneratedRegex(@"^(?:--)?([A-Za-z0-9-]+)\s*=\s*(\P{Cc}+)\z")]
    private static partial Regex Assignment();

    [GeneratedRegex("^(pg[0-9]|stanza|config|repo[2-9]|repo1-retention|lock-path|archive-async)")]
    private static partial Regex OfPgraft();
}

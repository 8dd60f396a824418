// Where the backups are: what the user has given, as lines of pgBackRest's configuration.
// Threading: immutable. Failure: CommandException. The lines have secrets, so no message quotes a
// value of the user's file.
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Data;

/// <param name="Name">The repository's name, as it is shown to the user.</param>
/// <param name="Options">Lines of NAME=VALUE, and after them the sections of single commands. They
/// always call the repository repo1.</param>
internal sealed partial record RepositoryPlace(string Name, string Options)
{
    /// <summary>Where pgBackRest puts the backups. In a plan of release 1.3 that may be another
    /// place than the name says.</summary>
    public string Location => LocationOf(Find);

    public bool IsMisnamed => !Name.Equals(Location, StringComparison.OrdinalIgnoreCase);

    /// <summary>The user deletes old backups by other means, or never.</summary>
    public bool KeepsAll => Options.Split('\n').Contains("expire-auto=n");

    public bool HasUnusedPassphrase =>
        Find("cipher-pass") is not null && Find("cipher-type") is null or "none";

    /// <summary>Returns the repository that a command is to read, or null if the options name
    /// none. This must run before root becomes the server's user.</summary>
    public static RepositoryPlace? Read(string? place, string? file, Output? output = null) =>
        (place, file) switch
        {
            (null, null) => null,
            (null, _) => throw NeedsName("--repo"),
            _ => Parse(place, OptionsFile.Read(file), isForWriting: false, output),
        };

    public static CommandException NeedsName(string option) =>
        new(ExitCode.Usage, $"{option}-options needs {option}", "Name the repository too.");

    public static RepositoryPlace Parse(string place, string fileText) =>
        Parse(place, new OptionsFile(fileText), isForWriting: true, output: null);

    /// <param name="place">A directory, or a bucket with a path.</param>
    /// <param name="file">The user's own options.</param>
    /// <param name="isForWriting">Refuses the lines that would be misread. A reader takes them as
    /// pgBackRest does, because backups may have been made with them.</param>
    /// <param name="output">Is told of the lines that do not apply.</param>
    public static RepositoryPlace Parse(
        string place, OptionsFile file, bool isForWriting, Output? output)
    {
        var (options, remarks) = file.For(OptionsOf(place.Trim().TrimEnd('/')));
        var byRefusal = remarks.ToLookup(remark =>
            remark.Verdict == Verdict.Wrong || (isForWriting && remark.Verdict == Verdict.Misread));
        if (byRefusal[true].Any())
        {
            throw new CommandException(
                ExitCode.Usage, $"the repository's options cannot be used:{List(byRefusal[true])}",
                "Correct or delete those lines.",
                byRefusal[false].Any() ? $"These would not apply:{List(byRefusal[false])}" : null);
        }

        var named = new RepositoryPlace(place.Trim().TrimEnd('/'), options);
        string location = named.Location;
        if (remarks.Any(remark => remark.Verdict == Verdict.Misread) && named.IsMisnamed)
        {
            // Release 1.3 has written to the file's place, and its commands still have to find it.
            string both = $"the file of options names {location}, and the command {named.Name}";
            if (Directory.Exists($"{named.Name}/backup"))
            {
                throw new CommandException(ExitCode.Usage, both, "Make both name one place.");
            }

            output?.Step("Warning", $"{both}. This reads {location}");
        }

        if (remarks is not [])
        {
            output?.Step("Options", $"of {location} that do not apply as written:{List(remarks)}");
        }

        return new(location, options);
    }

    /// <param name="find">Returns an option's value by its name without "repo1-".</param>
    public static string LocationOf(Func<string, string?> find) => (find("type") switch
    {
        "s3" => $"s3://{find("s3-bucket")}",
        "gcs" => $"gs://{find("gcs-bucket")}",
        "azure" => $"azure://{find("azure-container")}",
        _ => "",
    }) + find("path")?.TrimEnd('/');

    /// <summary>Returns an option's value by its name without "repo1-".</summary>
    public string? Find(string name) => Options.Split('\n').Select(line => line.Split('=', 2))
        .FirstOrDefault(parts => parts[0] == $"repo1-{name}" || parts[0] == $"repo-{name}")?[1];

    /// <summary>Whether both are one repository, perhaps with different keys. Two providers may
    /// have buckets of one name.</summary>
    public bool IsAt(RepositoryPlace? other) => Location == other?.Location
        && ((string[])["s3-endpoint", "azure-account", "storage-host", "storage-port", "sftp-host",
            "host"]).All(name => Find(name) == other.Find(name));

    /// <summary>The same storage, with a path below this one.</summary>
    public RepositoryPlace Below(string directory) => this with
    {
        Options = PathLine().Replace(Options, line => $"{line.Value.TrimEnd('/')}/{directory}"),
    };

    /// <summary>The lines that make this pgBackRest's second repository.</summary>
    public string AsSecond() => string.Concat(
        Options.Split('\n').TakeWhile(line => line is not ['[', ..])
            .Where(line => line.StartsWith("repo1-", StringComparison.Ordinal))
            .Select(line => $"repo2-{line["repo1-".Length..]}\n"));

    private static string List(IEnumerable<Remark> remarks) => string.Concat(
        from remark in remarks
        group $"line {remark.Line.Number} {remark.Line.Written}".Trim() by remark.Reason into lines
        select $"\n  {string.Join(", ", lines)}: {lines.Key}");

    public static OrderedDictionary<string, string> OptionsOf(string place)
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

    [GeneratedRegex("^repo1-path=.*", RegexOptions.Multiline)]
    private static partial Regex PathLine();
}

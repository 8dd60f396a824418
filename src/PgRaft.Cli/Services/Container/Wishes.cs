// What the cluster is meant to be: the file that PGRAFT_CLUSTER_FILE names, or else the lists of
// hosts in the variables. Only a file can change without a restart of every container.
// Threading: immutable. Failure: CommandException.
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Services;

[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record ApplicationWish(string Database, string User, string PasswordFile);

[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record RestoreWish(
    string Repo, string? OptionsFile = null, string? To = null, string? Mode = null)
{
    /// <summary>Returns the option that says whether the restore writes to its repository, or null
    /// if the restore decides that. A cluster whose backups go elsewhere never does.</summary>
    public string? OptionBeside(BackupWish? backups) => Mode switch
    {
        "separate" or "take-over" => $"--{Mode}",
        null or "" => NameOf(backups?.Repo ?? Repo) == NameOf(Repo) ? null : "--separate",
        _ => throw new CommandException(
            ExitCode.Usage, $"the mode of a restore cannot be \"{Mode}\"",
            "Give separate or take-over."),
    };

    private static string NameOf(string place) => place.Trim().TrimEnd('/');
}

/// <summary>The contents of the cluster's file. A part that the file does not mention is
/// null.</summary>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record Wishes(
    string[] Members, string[]? Others = null, string[]? Poolers = null, string[]? Former = null,
    Dictionary<string, string>? Settings = null, string[]? LoginRules = null,
    ApplicationWish? Application = null, BackupWish? Backups = null, RestoreWish? Restore = null)
{
    /// <summary>When this host got the file.</summary>
    [JsonIgnore]
    public long WrittenMs { get; private set; }

    /// <summary>The digest of the file, or null if the wishes come from the variables.</summary>
    [JsonIgnore]
    public string? Digest { get; private set; }

    [JsonIgnore]
    public Roster Roster => new(
        [.. Members.Select(Endpoint.Parse)], [.. (Others ?? []).Select(Endpoint.ParseHost)],
        [.. (Poolers ?? []).Select(Endpoint.ParseHost)],
        [.. (Former ?? []).Select(p => p.Contains('*') ? p.Trim() : Endpoint.ParseHost(p))]);

    public static string DigestOf(string text) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)));

    public static Wishes Read(Variables variables)
    {
        string[] List(string name) => (variables[name] ?? "")
            .Split([',', ' ', '\t', '\r', '\n'], StringSplitOptions.RemoveEmptyEntries);

        var wishes = variables["CLUSTER_FILE"] is { } file
            ? ReadFile(Libc.RealPath(file))
            : new(List("MEMBERS"), List("OTHERS"), List("POOLERS"), List("FORMER"));
        if (wishes.Restore is null && variables["RESTORE_REPO"] is { } repo)
        {
            wishes = wishes with
            {
                Restore = new(
                    repo, variables["RESTORE_OPTIONS_FILE"], variables["RESTORE_TO"],
                    variables["RESTORE_MODE"]),
            };
        }

        return wishes.Roster.Members is [_, ..] ? wishes : throw new CommandException(
            ExitCode.Usage, "the list of members is empty", "Name the hosts of all members.");
    }

    // The caller gives the real path. Kubernetes updates the file by replacing a link, so only
    // there do the time and the text belong together.
    private static Wishes ReadFile(string file)
    {
        try
        {
            var written = new DateTimeOffset(File.GetLastWriteTimeUtc(file));
            string text = File.ReadAllText(file);
            var wishes = JsonSerializer.Deserialize(text, WishJson.Default.Wishes)
                ?? throw new JsonException("It has no object.");
            (wishes.WrittenMs, wishes.Digest) = (written.ToUnixTimeMilliseconds(), DigestOf(text));
            return wishes;
        }
        catch (JsonException e)
        {
            throw new CommandException(
                ExitCode.Usage, $"\"{file}\" does not describe a cluster",
                "containers.md shows such a file.", e.Message);
        }
    }
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, AllowTrailingCommas = true,
    ReadCommentHandling = JsonCommentHandling.Skip)]
[JsonSerializable(typeof(Wishes))]
[JsonSerializable(typeof(Statement))]
[JsonSerializable(typeof(Fulfilled))]
internal sealed partial class WishJson : JsonSerializerContext;

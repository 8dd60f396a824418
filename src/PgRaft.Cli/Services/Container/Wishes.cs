// What the cluster is meant to be: the file that PGRAFT_CLUSTER_FILE names, or else the lists of
// hosts in the variables. Only a file can change without a restart of every container.
// Threading: immutable. Failure: CommandException.
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Services;

[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record ApplicationWish(string Database, string User, string PasswordFile);

[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record RestoreWish(
    string Repo, string? OptionsFile = null, string? To = null, string? Mode = null);

/// <summary>The contents of the cluster's file. A part that the file does not mention is
/// null.</summary>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record Wishes(
    string[]? Members = null, string[]? Others = null, string[]? Poolers = null,
    string[]? Former = null, Dictionary<string, string?>? Settings = null,
    string[]? LoginRules = null,
    ApplicationWish? Application = null, BackupWish? Backups = null, RestoreWish? Restore = null)
{
    private Dictionary<string, int>? _lines;

    /// <summary>When this host got the file.</summary>
    [JsonIgnore]
    public long WrittenMs { get; private set; }

    /// <summary>The digest of the file, or null if the wishes come from the variables.</summary>
    [JsonIgnore]
    public string? Digest { get; private set; }

    /// <summary>The digest without the white space around the text, which a template
    /// adds.</summary>
    [JsonIgnore]
    public string? TrimmedDigest { get; private set; }

    [JsonIgnore]
    public Roster Roster => new(
        [.. (Members ?? []).Select(Endpoint.Parse)],
        [.. (Others ?? []).Select(Endpoint.ParseHost)],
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

    /// <param name="text">The contents of a file.</param>
    /// <param name="file">Its name, for a message.</param>
    /// <param name="isStrict">Also refuses a repeated key and an empty list of login rules. A
    /// container must still start with those, as it did in release 1.3.</param>
    public static Wishes Parse(string text, string file, bool isStrict = false)
    {
        try
        {
            var source = new WishText(text, isStrict);
            source.Check();
            var wishes = JsonSerializer.Deserialize(text, WishJson.Default.Wishes)!;
            (wishes.Digest, wishes.TrimmedDigest) = (DigestOf(text), DigestOf(text.Trim()));
            wishes._lines = source.Lines;
            return wishes;
        }
        catch (JsonException e)
        {
            throw new CommandException(
                ExitCode.Usage,
                $"\"{file}\" does not describe a cluster: line {e.LineNumber + 1}: "
                    + (text.Trim() is "" ? "it is empty"
                        : e.Message.Split(" Path: ")[0].Split(" LineNumber: ")[0]),
                "The file is JSON, and cluster-file.md shows one.");
        }
    }

    /// <summary>Reads the files that the backups name.</summary>
    public WantedState ToWanted(Output? output)
    {
        (string Name, string? Value)[] given =
        [
            .. (Settings ?? []).Select(s => (s.Key.ToLowerInvariant(), s.Value))
                .OrderBy(s => s.Item1, StringComparer.Ordinal),
        ];
        var settings = given.GroupBy(s => WantedState.NameOf(s.Name)).ToDictionary(
            same => same.Key, same => WantedState.ValueOf(same.Key, same.Last().Value));
        string? rules = LoginRules is [_, ..] ? string.Join('\n', LoginRules) + "\n" : null;
        return new(Digest!, settings)
        {
            SettingsDigest = given is [] ? null : DigestOf(string.Join('\n', given)),
            Lines = _lines,
            LoginRules = rules,
            LoginsDigest = rules is null ? null : DigestOf(rules),
            Backups = Backups is null ? null : ReadBackups(Backups, output),
        };
    }

    /// <summary>Returns the keys of this file that "pgraft apply" does not use.</summary>
    public string[] KeysOfContainers() =>
    [
        .. WishJson.Default.Wishes.Properties.Where(key => key.Get?.Invoke(this) is not null)
            .Select(key => key.Name).Except(["settings", "login_rules", "backups"]),
    ];

    private static WantedBackups ReadBackups(BackupWish wish, Output? output)
    {
        try
        {
            return new(DigestOf(wish.Describe()), new(wish, output), null);
        }
        catch (Exception e) when (e
            is CommandException or IOException or UnauthorizedAccessException or ArgumentException)
        {
            return new(null, null, e as CommandException ?? new(ExitCode.Failed, e.Message));
        }
    }

    // The caller gives the real path. Kubernetes updates the file by replacing a link, so only
    // there do the time and the text belong together.
    private static Wishes ReadFile(string file)
    {
        var written = new DateTimeOffset(File.GetLastWriteTimeUtc(file));
        var wishes = Parse(File.ReadAllText(file), file);
        wishes.WrittenMs = written.ToUnixTimeMilliseconds();
        return wishes;
    }
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, AllowTrailingCommas = true,
    ReadCommentHandling = JsonCommentHandling.Skip, Converters = [typeof(TextConverter)])]
[JsonSerializable(typeof(Wishes))]
[JsonSerializable(typeof(Statement))]
internal sealed partial class WishJson : JsonSerializerContext;

// A token: the id and the password of a role that expires, as "ID.PASSWORD" in hexadecimal.
// Threading: immutable. Failure: CommandException, which never quotes the token.
using System.Security.Cryptography;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

internal sealed partial record JoinToken(string Id, string Password)
{
    /// <summary>The id of the token that a container's secret stands for.</summary>
    public const string SecretId = "00000000";

    private const int MostFileCharacters = 64 * 1024;

    public string Role => $"pgraft_token_{Id}";

    public static JoinToken Create() =>
        new(RandomNumberGenerator.GetHexString(8, lowercase: true), NewPassword());

    /// <summary>Generates a password of 256 random bits.</summary>
    public static string NewPassword() => RandomNumberGenerator.GetHexString(64, lowercase: true);

    public static JoinToken Read(string? text, string? file) => Parse(
        text ?? (file is null ? null : Owner.AsCaller(() => ReadFile(file)))
        ?? Environment.GetEnvironmentVariable("PGRAFT_TOKEN")
        ?? throw new CommandException(
            ExitCode.Usage, "a token is needed",
            "Run \"pgraft token\" on a member, and give it with --token or --token-file."));

    /// <summary>Also finds the token within the whole output of "pgraft token", or when it is
    /// broken into lines.</summary>
    public static JoinToken Parse(string text)
    {
        var found = Pattern().Match(
            string.Concat(text.ToLowerInvariant().Where(c => !char.IsWhiteSpace(c))));
        return found.Success
            ? new(found.Groups[1].Value, found.Groups[2].Value)
            : throw new CommandException(
                ExitCode.Usage, "this is not a token, or only a part of one",
                "A token has 8 characters, a dot and 64 more. \"pgraft token\" prints a new one.");
    }

    public override string ToString() => $"{Id}.{Password}";

    private static string ReadFile(string path)
    {
        using var reader = new StreamReader(path);
        char[] text = new char[MostFileCharacters];
        return new string(text, 0, reader.ReadBlock(text));
    }

    [GeneratedRegex(@"([0-9a-f]{8})\.([0-9a-f]{64})")]
    private static partial Regex Pattern();
}

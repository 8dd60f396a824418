// libpq's connection strings of the form "name=value name='value'".
// Threading: pure. Failure: text that is not of that form is left for libpq to refuse.
using System.Text;

namespace PgRaft.Server.Database;

internal static class ConnInfoText
{
    // As for libpq, other white space is a part of a value.
    private const string Blanks = " \t\r\n\f\v";

    /// <summary>The parameters in their order; null = the text is not of that form.</summary>
    public static List<(string Name, string Value)>? Parse(string text)
    {
        var parameters = new List<(string, string)>();
        var rest = text.AsSpan().TrimStart(Blanks);
        while (!rest.IsEmpty)
        {
            int equals = rest.IndexOf('=');
            string name = rest[..Math.Max(equals, 0)].TrimEnd(Blanks).ToString();
            if (name.Length == 0 || !name.All(c => char.IsAsciiLetterOrDigit(c) || c == '_'))
            {
                return null;
            }

            rest = rest[(equals + 1)..].TrimStart(Blanks);
            if (ReadValue(ref rest) is not { } value)
            {
                return null;
            }

            parameters.Add((name, value));
            rest = rest.TrimStart(Blanks);
        }

        return parameters;
    }

    /// <summary>A value as it has to be written.</summary>
    public static string Quote(string value) =>
        value.Length > 0 && !value.Any(c => char.IsWhiteSpace(c) || c is '\'' or '\\')
            ? value
            : Quoted(value);

    /// <summary>A value in quotes, whether it needs them or not.</summary>
    public static string Quoted(string value) =>
        "'" + value.Replace("\\", "\\\\", StringComparison.Ordinal)
            .Replace("'", "\\'", StringComparison.Ordinal) + "'";

    private static string? ReadValue(ref ReadOnlySpan<char> rest)
    {
        var value = new StringBuilder();
        bool isQuoted = rest.StartsWith('\'');
        int at = isQuoted ? 1 : 0;
        for (; at < rest.Length && (isQuoted ? rest[at] != '\'' : !Blanks.Contains(rest[at]));
            at++)
        {
            if (rest[at] != '\\' || ++at < rest.Length)
            {
                value.Append(rest[at]);
            }
        }

        bool isWhole = !isQuoted || at < rest.Length;
        rest = rest[Math.Min(at + 1, rest.Length)..];
        return isWhole ? value.ToString() : null;
    }
}

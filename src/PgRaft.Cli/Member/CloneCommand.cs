// The administrator's shell command that takes the place of pg_basebackup. %p is the empty
// directory to fill, %c the primary's connection string, and %% a percent sign. Each arrives as one
// word, whether it is typed in quotes or not.
// Threading: immutable. Failure: none. The command may have a secret, so no message quotes it.
using System.Text;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

internal sealed class CloneCommand(string text)
{
    /// <summary>Returns the problem as a clause, or null if the command can be run. A command
    /// without %p would choose the directory itself, and overwrite the present data.</summary>
    public string? Problem => text.Replace("%%", "").Contains("%p", StringComparison.Ordinal)
        ? null
        : "the clone command has no %p, which stands for the directory to fill";

    public Tool ToolFor(string directory, string connInfo) =>
        new("the clone command", "-c", Expand(directory, connInfo))
        {
            Path = "/bin/sh",
            Environment = [$"PGDATA={directory}"],
        };

    private string Expand(string directory, string connInfo)
    {
        var line = new StringBuilder();
        string quote = "";
        for (int at = 0; at < text.Length; at++)
        {
            string pair = text[at..Math.Min(at + 2, text.Length)];
            if (pair is "%p" or "%c")
            {
                string value = (pair == "%p" ? directory : connInfo).Replace("'", @"'\''");
                line.Append(quote).Append('\'').Append(value).Append('\'').Append(quote);
                at++;
            }
            else if (pair == "%%" || (pair[0] == '\\' && quote != "'"))
            {
                line.Append(pair == "%%" ? "%" : pair);
                at++;
            }
            else
            {
                string sign = pair[..1];
                quote = sign == quote ? "" : quote == "" && (sign is "'" or "\"") ? sign : quote;
                line.Append(sign);
            }
        }

        return line.ToString();
    }
}

// Takes a connection string of libpq apart, for programs that connect to one of its servers.
//
// Every user of the host can read a program's arguments, so secrets go another way: the password in
// the environment, and those for which libpq has no variable in a service file in memory. The owner
// of the database "postgres" can give its sessions settings, so those that matter are in the
// connection's options, which come first. JIT is off: it delays pg_rewind's list of files, and
// fails under systemd's MemoryDenyWriteExecute.
// Threading: immutable. Failure: FormatException, which does not quote the string.
using System.Text;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Rejoin;

internal sealed class ConnectionString
{
    private const string Blanks = " \t\r\n\f\v";
    private const string Service = "pgraft";

    private const string OwnOptions =
        "-c search_path=pg_catalog,pg_temp -c role=none -c local_preload_libraries= "
        + @"-c default_transaction_isolation=read\ committed -c statement_timeout=0 "
        + "-c lock_timeout=0 -c idle_session_timeout=0 -c idle_in_transaction_session_timeout=0 "
        + "-c jit=off";

    private const int FirstWithTransactionTimeout = 17;

    private static readonly string[] Secrets =
        ["sslpassword", "oauth_client_secret", "scram_client_key", "scram_server_key"];

    private readonly OrderedDictionary<string, string> _values = [];

    /// <summary>Of two values the later counts.</summary>
    public ConnectionString(string text)
    {
        var rest = text.AsSpan().TrimStart(Blanks);
        while (!rest.IsEmpty)
        {
            int end = rest.IndexOfAny($"={Blanks}");
            string name = rest[..Math.Max(end, 0)].ToString();
            rest = rest[name.Length..].TrimStart(Blanks);
            rest = rest is ['=', .. var value] ? value.TrimStart(Blanks) : throw Malformed();
            _values[name] = ReadValue(ref rest);
            rest = rest.TrimStart(Blanks);
        }

        if (_values.ContainsKey("service") && Secrets.Any(_values.ContainsKey))
        {
            throw new FormatException(
                "pgraft.replication_conninfo has a service and a secret such as sslpassword; "
                + "move that into the service file");
        }
    }

    public IEnumerable<(string Host, string Port)> Servers =>
        ValueOf("host").Split(',').Zip(ValueOf("port").Split(','));

    /// <summary>With one more setting for the session, as NAME=VALUE without blanks.</summary>
    public static string WithOption(string text, string option) =>
        $"{text} "
            + Pair("options", $"{new ConnectionString(text).ValueOf("options")} -c {option}");

    /// <summary>Without secrets.</summary>
    public string To(string host, string port, int major)
    {
        string options = $"{ValueOf("options")} {OwnOptions}"
            + (major >= FirstWithTransactionTimeout ? " -c transaction_timeout=0" : "");
        var plain = _values
            .Where(v => v.Key is not ("password" or "host" or "port" or "options")
                && !Secrets.Contains(v.Key))
            .Concat([new("host", host), new("port", port), new("options", options)]);

        // Paths are bytes. And default_transaction_read_only does not make a primary a standby.
        return string.Concat(plain.Select(v => $"{Pair(v.Key, v.Value)} "))
            + "client_encoding=SQL_ASCII target_session_attrs=primary";
    }

    public Tool WithSecrets(Tool tool)
    {
        string lines = string.Concat(
            Secrets.Where(_values.ContainsKey).Select(name => $"{name}={_values[name]}\n"));
        string[] password =
            _values.TryGetValue("password", out string? text) ? [$"PGPASSWORD={text}"] : [];
        return lines == ""
            ? tool with { Environment = [.. tool.Environment, .. password] }
            : tool with
            {
                Environment = [.. tool.Environment, .. password, $"PGSERVICE={Service}"],
                Service = $"[{Service}]\n{lines}",
            };
    }

    private static string Pair(string name, string value) =>
        $"{name}='{value.Replace(@"\", @"\\").Replace("'", @"\'")}'";

    private static FormatException Malformed() =>
        new("pgraft.replication_conninfo is not a list of keyword=value");

    // As libpq does.
    private static string ReadValue(ref ReadOnlySpan<char> rest)
    {
        bool isQuoted = rest is ['\'', ..];
        var value = new StringBuilder();
        for (int at = isQuoted ? 1 : 0; at < rest.Length; at++)
        {
            if (isQuoted ? rest[at] == '\'' : Blanks.Contains(rest[at]))
            {
                rest = rest[(at + 1)..];
                return value.ToString();
            }

            if (rest[at] != '\\' || ++at < rest.Length)
            {
                value.Append(rest[at]);
            }
        }

        rest = [];
        return isQuoted ? throw Malformed() : value.ToString();
    }

    private string ValueOf(string name) => _values.GetValueOrDefault(name, "");
}

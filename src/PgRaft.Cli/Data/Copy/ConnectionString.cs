// Takes a connection string of libpq apart, for programs that connect to one of its servers.
//
// Every user of the host can read a program's arguments, so secrets are passed in other ways. The
// password goes into the environment. Secrets for which libpq has no variable go into a service
// file in memory.
// Threading: immutable. Failure: FormatException, which does not quote the string.
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Server.Database;

namespace PgRaft.Cli.Data;

internal sealed class ConnectionString
{
    private const string Service = "pgraft";

    private static readonly string[] Secrets =
        ["sslpassword", "oauth_client_secret", "scram_client_key", "scram_server_key"];

    private readonly OrderedDictionary<string, string> _values = [];

    /// <summary>If a keyword occurs twice, the later value counts.</summary>
    public ConnectionString(string text)
    {
        foreach (var (name, value) in ConnInfoText.Parse(text) ?? throw new FormatException(
            "pgraft.replication_conninfo is not a list of keyword=value"))
        {
            _values[name] = value;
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

    /// <summary>Adds a setting for the session, which is given as NAME=VALUE without
    /// blanks.</summary>
    public static string WithOption(string text, string option) =>
        $"{text} "
            + Pair("options", $"{new ConnectionString(text).ValueOf("options")} -c {option}");

    // Whether the string needs nothing from the environment or the home directory. That is not so
    // if the server's certificate is verified, because its authority may be anywhere.
    private bool IsSelfContained => ValueOf("user") == ReplicationLogin.Role
        && !ValueOf("sslmode").StartsWith("verify-", StringComparison.Ordinal);

    /// <summary>Returns the connection string for one server, without secrets.</summary>
    public string To(string host, string port, int major)
    {
        string options = $"{ValueOf("options")} {OwnConnections.Options}"
            + (major >= OwnConnections.FirstWithTransactionTimeout
                ? " -c transaction_timeout=0"
                : "");
        var plain = _values
            .Where(v => v.Key is not ("password" or "host" or "port" or "options")
                && !Secrets.Contains(v.Key))
            .Concat([new("host", host), new("port", port), new("options", options)]);

        // The empty password keeps PGPASSWORD from overriding the password file, also in a clone
        // command.
        string defaults = (IsSelfContained ? $"{OwnConnections.NoHomeFiles} " : "")
            + (_values.ContainsKey("passfile") && !_values.ContainsKey("password")
                ? "password='' "
                : "");

        // SQL_ASCII passes paths on as bytes. "primary" is used instead of "read-write", which
        // would skip a primary that has default_transaction_read_only.
        return defaults
            + string.Concat(plain.Select(v => $"{Pair(v.Key, v.Value)} "))
            + "client_encoding=SQL_ASCII target_session_attrs=primary";
    }

    /// <summary>Returns the tool with the environment that it needs in order to connect.</summary>
    public Tool WithSecrets(Tool tool)
    {
        string lines = string.Concat(
            Secrets.Where(_values.ContainsKey).Select(name => $"{name}={_values[name]}\n"));
        string[] password =
            _values.TryGetValue("password", out string? text) ? [$"PGPASSWORD={text}"] : [];
        string[] own = lines == "" ? password : [.. password, $"PGSERVICE={Service}"];
        return tool with
        {
            // The administrator's own command keeps its whole environment.
            Environment = [.. tool.Environment, .. own, .. tool.Path is null ? Hidden(own) : []],
            Service = lines == "" ? null : $"[{Service}]\n{lines}",
        };
    }

    private static string Pair(string name, string value) =>
        $"{name}={ConnInfoText.Quoted(value)}";

    // Returns the names of the variables to remove from a tool's environment. If PGSERVICE is set
    // here, PGSERVICEFILE is not removed either.
    private IEnumerable<string> Hidden(string[] own) =>
        Environment.GetEnvironmentVariables().Keys.Cast<string>()
            .Where(name => name is "PGRAFT_CLONE_COMMAND"
                || OwnConnections.IsAmong(OwnConnections.ForeignVariables, name)
                || (IsSelfContained && OwnConnections.IsAmong(OwnConnections.LoginVariables, name)))
            .Where(name => !OwnConnections.IsAmong([.. own.Select(v => v.Split('=')[0])], name));

    private string ValueOf(string name) => _values.GetValueOrDefault(name, "");
}

// Takes a connection string of libpq apart, for programs that connect to one of its servers.
//
// Every user of the host can read a program's arguments, so secrets go another way: the password in
// the environment, and those for which libpq has no variable in a service file in memory.
// Threading: immutable. Failure: FormatException, which does not quote the string.
using PgRaft.Cli.Cluster;
using PgRaft.Cli.Host;
using PgRaft.Server.Database;

namespace PgRaft.Cli.Rejoin;

internal sealed class ConnectionString
{
    private const string Service = "pgraft";

    private static readonly string[] Secrets =
        ["sslpassword", "oauth_client_secret", "scram_client_key", "scram_server_key"];

    private readonly OrderedDictionary<string, string> _values = [];

    /// <summary>Of two values the later counts.</summary>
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

    /// <summary>With one more setting for the session, as NAME=VALUE without blanks.</summary>
    public static string WithOption(string text, string option) =>
        $"{text} "
            + Pair("options", $"{new ConnectionString(text).ValueOf("options")} -c {option}");

    // A certificate that is to be verified needs its authority, wherever that is.
    private bool IsSelfContained => ValueOf("user") == ReplicationLogin.Role
        && !ValueOf("sslmode").StartsWith("verify-", StringComparison.Ordinal);

    /// <summary>Without secrets.</summary>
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

        // PGPASSWORD would come before the password file, also in a clone command.
        string defaults = (IsSelfContained ? $"{OwnConnections.NoHomeFiles} " : "")
            + (_values.ContainsKey("passfile") && !_values.ContainsKey("password")
                ? "password='' "
                : "");

        // Paths are bytes. And default_transaction_read_only does not make a primary a standby.
        return defaults
            + string.Concat(plain.Select(v => $"{Pair(v.Key, v.Value)} "))
            + "client_encoding=SQL_ASCII target_session_attrs=primary";
    }

    /// <summary>With the environment in which it connects.</summary>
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

    // The names alone, which removes them. PGSERVICE also stands for its file.
    private IEnumerable<string> Hidden(string[] own) =>
        Environment.GetEnvironmentVariables().Keys.Cast<string>()
            .Where(name => name is "PGRAFT_CLONE_COMMAND"
                || OwnConnections.IsAmong(OwnConnections.ForeignVariables, name)
                || (IsSelfContained && OwnConnections.IsAmong(OwnConnections.LoginVariables, name)))
            .Where(name => !OwnConnections.IsAmong([.. own.Select(v => v.Split('=')[0])], name));

    private string ValueOf(string name) => _values.GetValueOrDefault(name, "");
}

// PgBouncer's configuration, users and authorities, for one run of it. Paths are relative to the
// pooler's directory.
// Threading: one thread. Failure: IOException.
using System.Security.Cryptography;
using System.Text;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal sealed class PgBouncerFiles(PoolerSettings settings, string home, Version version)
{
    public const string Main = "pgbouncer.ini";
    public const string Local = "local.ini";
    public const string Users = "users.txt";
    public const string Authorities = "servers.crt";
    public const string Certificate = "pooler.crt";
    public const string Key = "pooler.key";

    // If pgraft is late or frozen, PgBouncer may still send writers to a former primary. This query
    // ends such a connection if the server has become a standby.
    private const string RefuseStandby = "SELECT pg_catalog.pg_terminate_backend("
        + "pg_catalog.pg_backend_pid()) WHERE pg_catalog.pg_is_in_recovery()";

    public static readonly Version FirstWithPreparedStatements = new(1, 21);

    private readonly string _noPassword = ReplicationLogin.VerifierOfNobody();
    private readonly SortedSet<string> _everKnown = new(StringComparer.Ordinal);
    private PoolerLogins? _written;
    private string _users = "";

    /// <summary>The name in the last line of the users, which is new whenever they change. If
    /// PgBouncer knows it, it has read them all. No role has it, and no client can guess
    /// it.</summary>
    public string LastUser { get; private set; } = "";

    /// <summary>Returns whether any file has changed.</summary>
    public bool Write(Route route)
    {
        if (route.Logins != _written && UsersOf(route.Logins) is var users
            && (users != _users || _written is null))
        {
            (_users, LastUser) = (users, $"pgraft_end_{RandomNumberGenerator.GetHexString(32)}");
        }

        _written = route.Logins;
        bool hasChanged = Keep(Users, _users + LineOf(LastUser, _noPassword));
        hasChanged |= Keep(
            Authorities,
            Files.AsBytes($"{route.Logins.Authority}{settings.UsersAuthorities}\n")
                + route.Primary.Certificate.Pinned + route.Standby.Certificate.Pinned);
        return hasChanged | Keep(Main, Files.AsBytes(DatabasesOf(route) + SettingsOf(route)));
    }

    private static string LineOf(string user, string verifier) =>
        $"\"{user.Replace("\"", "\"\"")}\" \"{verifier}\"\n";

    private string DatabasesOf(Route route)
    {
        static string Place(Target to) => $"host={to.Server.Host} port={to.Server.Port}";

        return $"; pgraft writes this file. Your own settings go into {Local}.\n[databases]\n"
            + string.Concat(route.Logins.StandbyNames.Select(
                name => $"{name.Key} = dbname={name.Value} {Place(route.Standby)}\n"))
            + (settings.IsForReads
                ? $"* = {Place(route.Standby)}\n\n"
                : $"* = {Place(route.Primary)} connect_query='{RefuseStandby}'\n\n");
    }

    // In session mode the pool is so large that only the servers' own limits apply, because a full
    // pool would keep a client waiting. client_tls_ca_file is set because PgBouncer would otherwise
    // load the system's authorities, which a host may lack.
    private string SettingsOf(Route route)
    {
        bool verifiesNames = settings.AuthorityFile is not null
            || (route.Primary.Certificate.NamesHost && route.Standby.Certificate.NamesHost);
        return $"""
            [pgbouncer]
            listen_addr = {settings.Address}{(settings.Address == "127.0.0.1" ? "" : ",127.0.0.1")}
            listen_port = {settings.Port}
            unix_socket_dir = .
            pool_mode = {settings.PoolMode}
            max_client_conn = 10000
            default_pool_size = {(settings.PoolMode == "session" ? 10000 : 20)}
            server_idle_timeout = 60
            server_login_retry = 0.1
            {(version < FirstWithPreparedStatements ? ";" : "")}max_prepared_statements = 200
            ignore_startup_parameters = extra_float_digits
            auth_type = scram-sha-256
            auth_file = {Users}
            client_tls_sslmode = prefer
            client_tls_cert_file = {settings.CertificateFile ?? Certificate}
            client_tls_key_file = {settings.KeyFile ?? Key}
            client_tls_ca_file = {Certificate}
            server_tls_sslmode = {(verifiesNames ? "verify-full" : "verify-ca")}
            server_tls_ca_file = {Authorities}
            log_connections = 0
            log_disconnections = 0
            log_stats = 0
            %include {Local}

            """;
    }

    // A user who was removed stays in the file, with an unknown password. Otherwise PgBouncer would
    // keep that user with an empty password, and accept it. The order is descending, because
    // PgBouncer takes seconds to sort ten thousand ascending names into its list.
    private string UsersOf(PoolerLogins logins)
    {
        _everKnown.UnionWith(logins.Verifiers.Keys);
        return string.Concat(_everKnown.Reverse().Select(
            name => LineOf(name, logins.Verifiers.GetValueOrDefault(name, _noPassword))));
    }

    private bool Keep(string name, string text)
    {
        string path = $"{home}/{name}";
        byte[] content = Encoding.Latin1.GetBytes(text);
        if (Files.Exists(path) && Files.ReadBytes(path).SequenceEqual(content))
        {
            return false;
        }

        Files.Write(path, content, Files.OwnerOnly);
        return true;
    }
}

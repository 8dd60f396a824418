// PgBouncer's configuration, users and authorities, for one run of it. Paths are relative to the
// pooler's directory.
// Threading: one thread. Failure: IOException.
using System.Security.Cryptography;
using System.Text;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal sealed class PgBouncerFiles(
    PoolerSettings settings, string home, Version version, OwnSettings own)
{
    public const string Main = "pgbouncer.ini";
    public const string Local = "local.ini";
    public const string Users = "users.txt";
    public const string Authorities = "servers.crt";
    public const string Certificate = "pooler.crt";
    public const string Key = "pooler.key";

    private const int LongestTlsName = 255;
    private const int DroppedStayMs = 3_600_000;

    public static readonly Version FirstWithPreparedStatements = new(1, 21);
    public static readonly Version FirstWithTracking = new(1, 22);

    // An older one takes a whole list of hosts for the name that a certificate must have.
    private static readonly Version FirstToVerifyLists = new(1, 25);

    private readonly string _noPassword = ReplicationLogin.VerifierOfNobody();
    private readonly SortedSet<string> _everKnown = new(StringComparer.Ordinal);

    // The names for reads and sessions, each with the time at which its database was dropped.
    private readonly Dictionary<string, long?> _secondNames = [];
    private PoolerLogins? _written;
    private string _users = "";
    private bool _wantsLocal;

    // PgBouncer reads this list only at its start.
    private string? _tracked;

    /// <summary>The name in the last line of the users, which is new whenever they change. If
    /// PgBouncer knows it, it has read them all. No role has it, and no client can guess
    /// it.</summary>
    public string LastUser { get; private set; } = "";

    /// <summary>Has the next <see cref="Write"/> read local.ini again, and makes PgBouncer load its
    /// users again too.</summary>
    public void ReadAgain() => (_wantsLocal, _written) = (true, null);

    /// <summary>Returns whether any file has changed.</summary>
    public bool Write(Route route)
    {
        if (route.Logins != _written && UsersOf(route.Logins) is var users
            && (users != _users || _written is null))
        {
            (_users, LastUser) = (users, $"pgraft_end_{RandomNumberGenerator.GetHexString(32)}");
        }

        _written = route.Logins;
        KeepSecondNames(route.Logins);
        bool hasChanged = Keep(Users, _users + LineOf(LastUser, _noPassword));
        hasChanged |= Keep(
            Authorities,
            Files.AsBytes($"{route.Logins.Authority}{settings.UsersAuthorities}\n")
                + string.Concat(route.Standbys.Append(route.Primary)
                    .Select(target => target.Certificate.Pinned)));
        _tracked ??= TrackedOf(route);
        if (_wantsLocal)
        {
            _wantsLocal = false;
            own.Renew(ini => _tracked == "" || MayTrackPath(ini) || !MayTrackPath(own.Ini)
                ? TextOf(route, ini)
                : throw new CommandException(ExitCode.Refused, "auth_user needs a restart"));
        }

        return hasChanged | Keep(Main, Files.AsBytes(TextOf(route, own.Ini)));
    }

    private static string LineOf(string user, string verifier) =>
        $"\"{user.Replace("\"", "\"\"")}\" \"{verifier}\"\n";

    // A reload frees the pools of a name that has gone, and a client that is logging in still
    // points to them. So such a name stays until its clients have given up.
    private void KeepSecondNames(PoolerLogins logins)
    {
        long nowMs = Environment.TickCount64;
        foreach (var (name, droppedMs) in _secondNames)
        {
            _secondNames[name] = droppedMs ?? nowMs;
            if (nowMs - droppedMs > DroppedStayMs)
            {
                _secondNames.Remove(name);
            }
        }

        foreach (string name in logins.StandbyNames.Keys.Concat(logins.SessionNames.Keys))
        {
            _secondNames[name] = null;
        }
    }

    // PgBouncer would accept and drop a setting that it tracks and the servers do not report.
    private string TrackedOf(Route route) =>
        version < FirstWithTracking || route.Logins.Renewal is null ? "" : string.Join(
            ',',
            PooledNames.AlwaysTracked.Where(name => name != "search_path" || MayTrackPath(own.Ini))
                .Union(own.Ini.ListOf(OwnSettings.Tracking)));

    // Before 1.25.1, a stranger's search path would apply to the query of an auth_user.
    private bool MayTrackPath(LocalIni ini) => version >= new Version(1, 25, 1)
        || !ini.Lines.Any(line => line.Contains("auth_user", StringComparison.OrdinalIgnoreCase));

    // A list of hosts has one port. A foreign authority also signs for strangers, so with one the
    // check of names is worth more than the list.
    private Target[] ReadersOf(Route route)
    {
        Target[] most = route.Standbys.GroupBy(target => target.Server.Port)
            .MaxBy(same => (same.Count(), same.Key == route.Standby.Server.Port))?.ToArray() ?? [];
        if (version < FirstToVerifyLists)
        {
            int length = 0;
            most = settings.AuthorityFile is null
                && !own.Ini.Settings.ContainsKey("server_tls_sslmode")
                ? [.. most.TakeWhile(t => (length += t.Server.Host.Length + 1) <= LongestTlsName)]
                : [];
        }

        return most is [] ? [route.Standby] : most;
    }

    private string TextOf(Route route, LocalIni ini)
    {
        PooledNames.RequireRoom(ini);
        string mode =
            ini.Settings.GetValueOrDefault("pool_mode", settings.PoolMode).ToLowerInvariant();
        var names = new PooledNames(route, ReadersOf(route), mode, _tracked!)
        {
            Dropped = [.. _secondNames.Where(name => name.Value is not null).Select(n => n.Key)],
        };
        var all = SettingsOf(names);
        OwnSettings.Merge(ini, all);
        return $"; pgraft writes this file. Your own settings go into {Local}.\n"
            + $"{names.TextOf(ini, settings.IsForReads)}{string.Concat(ini.Others)}[pgbouncer]\n"
            + string.Concat(all.Select(setting => $"{setting.Key} = {setting.Value}\n"));
    }

    // client_tls_ca_file is set because PgBouncer would otherwise load the system's authorities,
    // which a host may lack.
    private Dictionary<string, string> SettingsOf(PooledNames names)
    {
        bool verifiesNames = settings.AuthorityFile is not null
            || (names.Readers.Append(names.Route.Primary).All(to => to.Certificate.NamesHost)
                && (names.Readers.Length == 1 || version >= FirstToVerifyLists));
        return new Dictionary<string, string>
        {
            ["listen_addr"] =
                settings.Address + (settings.Address == "127.0.0.1" ? "" : ",127.0.0.1"),
            ["listen_port"] = $"{settings.Port}",
            ["unix_socket_dir"] = ".",
            ["pool_mode"] = names.PoolMode,
            ["max_client_conn"] = "10000",
            ["default_pool_size"] =
                names.PoolMode == "session" ? PooledNames.SessionPoolSize : "20",
            ["server_idle_timeout"] = "60",
            ["server_login_retry"] = "0.1",
            ["query_wait_timeout"] = names.Route.IsHeldLong ? "0" : "",
            ["client_login_timeout"] = names.Route.IsHeldLong ? "0" : "",
            ["max_prepared_statements"] = version < FirstWithPreparedStatements ? "" : "200",
            ["ignore_startup_parameters"] = names.Tracked == "" ? "extra_float_digits" : "",
            [OwnSettings.Tracking] = names.Tracked,
            ["auth_file"] = Users,
            ["client_tls_sslmode"] = "prefer",
            ["client_tls_cert_file"] = settings.CertificateFile ?? Certificate,
            ["client_tls_key_file"] = settings.KeyFile ?? Key,
            ["client_tls_ca_file"] = Certificate,
            ["server_tls_sslmode"] = verifiesNames ? "verify-full" : "verify-ca",
            ["server_tls_ca_file"] = Authorities,
            ["log_connections"] = "0",
            ["log_disconnections"] = "0",
            ["log_stats"] = "0",
        }.Where(setting => setting.Value != "").ToDictionary();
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

        // Clients may be waiting, and each start of PgBouncer has its files written again.
        Files.WriteUnflushed(path, content);
        return true;
    }
}

// One connection to the database "postgres". Arguments go as text, and rows come back as JSON.
//
// Over the network the server has to prove that it knows the password, bound to this very TLS
// connection (SCRAM with channel binding). So its certificate need not be known. Sessions are
// read-only unless they say otherwise: a primary without a majority admits no others.
// Threading: one thread at a time. Failure: CommandException.
using System.Data;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Client;

internal sealed class Session : IDisposable
{
    /// <summary>Seconds to wait for a connection or an answer, if a hanging server can be
    /// skipped.</summary>
    public const int Brief = 3;

    /// <summary>Seconds to wait if the work depends on that very server.</summary>
    public const int Patient = 90;

    private const int MostConnectSeconds = 10;

    private readonly NpgsqlDataSource _source;
    private readonly NpgsqlConnection _connection;

    private readonly Func<string, object?[], string?>? _forward;
    private readonly Lazy<Session>? _real;

    private bool _isNotified;

    // Npgsql closes the connection after some errors of a statement, such as a missing file.
    private string? _closingError;

    /// <summary>A session that only passes statements on (KnownAnswers.cs).</summary>
    public Session(Endpoint server, Func<string, object?[], string?> forward, Lazy<Session> real) =>
        (Server, _forward, _real, _source, _connection) = (server, forward, real, null!, null!);

    private Session(Endpoint server, int seconds, NpgsqlConnectionStringBuilder settings)
    {
        (Server, Seconds) = (server, seconds);
        (settings.Host, settings.Port) = (server.Host, server.Port);
        settings.Database ??= "postgres";
        (settings.Timeout, settings.CancellationTimeout) =
            (Math.Min(seconds, MostConnectSeconds), -1);
        (settings.ApplicationName, settings.ClientEncoding) = ("pgraft", "UTF8");
        settings.Options ??= $"{OwnConnections.Options} -c default_transaction_read_only=on";
        settings.SslNegotiation = SslNegotiation.Postgres;
        (settings.Pooling, settings.IncludeErrorDetail) = (false, true);
        settings.GssEncryptionMode = GssEncryptionMode.Disable;
        settings.Passfile = FindPasswordFile(OwnConnections.TakeCertificateVariables());
        _source = new NpgsqlSlimDataSourceBuilder(settings.ConnectionString)
            .EnableTransportSecurity()
            .UseSslClientAuthenticationOptionsCallback(ConfigureTls)
            .ConfigureTypeLoading(types => types.EnableTypeLoading(false)).Build();
        try
        {
            _connection = _source.OpenConnection();
            _connection.Notification += (_, _) => _isNotified = true;
            if (_connection.PostgreSqlVersion.Major >= OwnConnections.FirstWithTransactionTimeout)
            {
                Execute("SET transaction_timeout = 0");
            }
        }
        catch (Exception e)
        {
            _source.Dispose();
            throw e is PostgresException ? CommandException.From(e) : new CommandException(
                ExitCode.Unavailable, $"{server}: {e.GetBaseException().Message}")
            {
                IsLasting = e is NpgsqlException { IsTransient: false },
                IsEndOfSession = e is CommandException { IsEndOfSession: true },
            };
        }
    }

    public Endpoint Server { get; }

    /// <summary>Takes the questions whose answers change only with the WAL, the settings or the
    /// cluster's state. Outside the background jobs of a server at rest, it is this session.
    /// </summary>
    public Session Lasting { get => field ?? this; init; }

    /// <summary>Whether <see cref="Lasting"/> may answer without the server.</summary>
    public bool Recalls => _forward is not null;

    /// <summary>Whether the server or the network has ended the connection.</summary>
    public bool IsLost => _connection?.State == ConnectionState.Closed;

    /// <summary>How long an answer may take.</summary>
    public int Seconds { get; set; }

    /// <summary>The certificates that the server has presented, its own first. Without TLS there
    /// are none.</summary>
    public byte[][] Certificates { get; private set; } = [];

    /// <summary>The connection itself, for an exchange that Npgsql lacks. It is null without
    /// TLS.</summary>
    public Stream? Tls { get; private set; }

    /// <summary>It is false while the extension is still at version 1.2.</summary>
    public bool HasPoolers => IsTrue("to_regclass('pgraft.poolers') IS NOT NULL");

    /// <summary>The quoted schema of the extension's functions. Users may create functions there
    /// too, so a call must give each argument its exact type (SqlCallTests).</summary>
    public string Schema => field ??= (string)Value(
        "(SELECT extnamespace::regnamespace FROM pg_extension WHERE extname = 'pgraft')")!;

    /// <summary>Logs in as psql would: with the user's name, or with PGUSER, PGPASSWORD and
    /// ~/.pgpass.</summary>
    public static Session OpenLocal(LocalServer server, int seconds, string? database = null)
    {
        var socket = server is { Postmaster: not null, Socket: { } found }
            ? found
            : throw new CommandException(ExitCode.Unavailable, $"no server runs in {server.Data}");

        Session As(string user) =>
            new(socket, seconds, new() { Username = user, Database = database });

        string name = Environment.GetEnvironmentVariable("PGUSER")
            ?? FindSuperuser()
            ?? (Environment.UserName is [_, ..] own ? own : "postgres");
        try
        {
            return As(name);
        }
        catch (CommandException e) when (name != "postgres"
            && e.SqlState == PostgresErrorCodes.InvalidAuthorizationSpecification)
        {
            return As("postgres");
        }
    }

    /// <summary>Returns the superuser that PostgreSQL's official image was told to create. Outside
    /// that image it returns null, because POSTGRES_USER is then usually an
    /// application's.</summary>
    public static string? FindSuperuser() =>
        Environment.GetEnvironmentVariable("PG_MAJOR") is null ? null
        : Environment.GetEnvironmentVariable("POSTGRES_USER") is [_, ..] name ? name
        : Environment.GetEnvironmentVariable("POSTGRES_USER_FILE") is [_, ..] file
            ? File.ReadAllText(file).TrimEnd('\n')
        : null;

    public static Session Open(Endpoint server, string user, string password, int seconds) =>
        new(server, seconds, LoginOf(user, password, options: null));

    /// <summary>Logs in over a local socket, which has no TLS. A rule that would make the server
    /// ask for the password itself is refused.</summary>
    public static Session OpenOnSocket(
        Endpoint socket, string user, string password, string database) => new(
        socket, Patient,
        new()
        {
            Username = user,
            Password = password,
            Database = database,
            RequireAuth = "ScramSHA256,None",
        });

    /// <summary>Opens a session that is not read-only. Like an application's, it is admitted only
    /// while the primary may commit.</summary>
    public static Session OpenAsClient(
        Endpoint server, string user, string password, int seconds) =>
        new(server, seconds, LoginOf(user, password, OwnConnections.Options));

    /// <summary>With this policy a handshake neither loads nor downloads certificates.</summary>
    public static X509ChainPolicy NoAuthorities() => new()
    {
        TrustMode = X509ChainTrustMode.CustomRootTrust,
        RevocationMode = X509RevocationMode.NoCheck,
        DisableCertificateDownloads = true,
    };

    /// <summary>The SQL expression with which <see cref="Bytes"/> avoids a conversion.</summary>
    public static string Base64Of(string expression) =>
        $@"encode(decode(replace({expression}, '\', '\\'), 'escape'), 'base64')";

    public void ShowWarnings(Output output) => _connection.Notice += (_, notice) => output.Step(
        notice.Notice.InvariantSeverity == "WARNING" ? "Warning" : "Notice",
        notice.Notice.MessageText.Replace("pgraft: ", ""));

    public void AllowWrites() => Execute("SET default_transaction_read_only = off");

    /// <summary>In the mode "strict" a server that is alone would wait for a standby, which may
    /// need this session's very commits to join.</summary>
    public void CommitLocallyIfAlone() => Execute("""
        SELECT set_config('synchronous_commit', 'local', false)
        WHERE (SELECT count(*) = 1 FROM pgraft.nodes)
        """);

    /// <summary>Writes the cluster's state to a new file on the server's host.</summary>
    public void SaveState(string path)
    {
        Execute("SET pgraft.request_timeout = '10min'");
        Value($"{Schema}.pgraft_backup($1)", path);
    }

    /// <summary>Returns the id of the node with this id, address or name.</summary>
    public int FindNode(string name) => (int)Value(
        MayCall("pgraft.find_node") ? "pgraft.find_node($1)"
            : IsTrue("to_regproc($1) IS NOT NULL", $"{Schema}.pgraft_node")
                ? $"{Schema}.pgraft_node($1)"
            : throw new CommandException(
                ExitCode.Refused, $"the schema {Schema} has a second function pgraft_node",
                "It could run in place of pgraft's. Drop it, or update the extension."),
        name)!;

    public JsonNode? Value(string expression, params object?[] arguments) =>
        Execute($"SELECT to_json({expression})::text", arguments) is { } json
            ? JsonNode.Parse(json)
            : null;

    /// <summary>Returns a text's bytes as the server has them. Paths and the values of
    /// configuration files need this, because they are not in the database's encoding.</summary>
    public byte[] Bytes(string expression, params object?[] arguments) =>
        Convert.FromBase64String(Execute($"SELECT {Base64Of(expression)}", arguments) ?? "");

    /// <summary>Returns a setting with the bytes that its file has. An unknown setting is
    /// empty.</summary>
    public string Setting(string name) =>
        RawText.Decode(Bytes("current_setting($1::text, true)", name));

    public bool IsTrue(string condition, params object?[] arguments) =>
        (bool?)Value(condition, arguments) == true;

    /// <summary>It is also false if the installed version of the extension lacks the
    /// function.</summary>
    public bool MayCall(string function) =>
        Lasting.IsTrue("has_function_privilege(to_regproc($1), 'EXECUTE')", function);

    public JsonArray Rows(string query, params object?[] arguments) =>
        Value($"(SELECT json_agg(r) FROM ({query}) r)", arguments)?.AsArray() ?? [];

    public JsonObject Row(string query, params object?[] arguments) =>
        Value($"(SELECT r FROM ({query}) r)", arguments)!.AsObject();

    public string? Execute(string sql, params object?[] arguments)
    {
        if (_forward is not null)
        {
            return _forward(sql, arguments);
        }

        try
        {
            using var command = new NpgsqlCommand(sql, _connection) { CommandTimeout = Seconds };
            foreach (object? argument in arguments)
            {
                command.Parameters.Add(
                    new NpgsqlParameter<string?> { TypedValue = argument?.ToString() });
            }

            return command.ExecuteScalar() as string;
        }
        catch (NpgsqlException e)
        {
            _closingError = IsLost ? (e as PostgresException)?.MessageText : null;
            throw CommandException.From(e, Server);
        }
        catch (InvalidOperationException)
        {
            string fate = _closingError is null ? "was lost" : $"has ended: {_closingError}";
            throw new CommandException(ExitCode.Failed, $"the connection to {Server} {fate}");
        }
    }

    /// <summary>Returns at once if a notification has arrived since the last call.</summary>
    public void AwaitNotification(int limitMs)
    {
        _ = _isNotified || _connection.Wait(limitMs);
        _isNotified = false;
    }

    public void Dispose()
    {
        if (_real is { IsValueCreated: true })
        {
            _real.Value.Dispose();
        }

        _connection?.Dispose();
        _source?.Dispose();
    }

    private static NpgsqlConnectionStringBuilder LoginOf(
        string user, string password, string? options) => new()
        {
            Username = user,
            Password = password,
            Options = options,
            SslMode = SslMode.Require,
            ChannelBinding = ChannelBinding.Require,
            RequireAuth = "ScramSHA256",
        };

    private void ConfigureTls(SslClientAuthenticationOptions tls)
    {
        // The password verifies the server, so nothing is downloaded to check its certificate.
        tls.CertificateChainPolicy = NoAuthorities();
        var accepts = tls.RemoteCertificateValidationCallback;
        tls.RemoteCertificateValidationCallback = (sender, own, chain, errors) =>
        {
            Tls = sender as Stream;
            Certificates = own is null ? [] :
                [own.GetRawCertData(), .. chain!.ChainPolicy.ExtraStore.Select(c => c.RawData)];
            return accepts?.Invoke(sender, own, chain, errors) ?? errors == SslPolicyErrors.None;
        };
    }

    // Npgsql cannot find the file itself, because HOME was removed from the environment.
    private static string? FindPasswordFile(Dictionary<string, string> taken) =>
        (Environment.GetEnvironmentVariable("PGPASSFILE")
            ?? $"{taken.GetValueOrDefault("HOME")}/.pgpass") is var file && File.Exists(file)
            ? file
            : null;
}

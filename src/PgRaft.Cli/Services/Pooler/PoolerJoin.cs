// pgraft join --pooler. The token only creates the pooler's role: no secret of the members is asked
// for. The pooler's name and password are on disk before that, so each step can be repeated.
// Threading: one thread. Failure: CommandException; the same command continues.
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal sealed class PoolerJoin(
    SetupOptions options, string? poolMode, LocalServer pooler, Output output)
{
    private const int UsualPort = 6432;
    private const int CertificateYears = 30;

    private const string LocalText =
        "; Your settings for PgBouncer, which override pgraft's. Reload the pooler afterwards.\n";

    private static readonly TimeSpan StartLimit = TimeSpan.FromSeconds(20);

    private readonly string _home = pooler.Home;

    public ExitCode Run(Endpoint contact, JoinToken token)
    {
        string systemId = Identify(contact, token);
        using var turn = OperationTable.PoolerJoining.Begin(pooler, output, options);
        bool isRunning = Files.Exists($"{_home}/{PoolerSettings.FileName}")
            && OwnService.Pooler.IsRunning(pooler);
        var settings = Plan(contact, systemId, isRunning);
        var version = PgBouncer.VersionOf(settings.Program);
        settings.Write(_home);
        WriteOwnFiles(settings);
        var primary = Wait.Get(output, options.StallLimit, () => Add(settings, contact, token));
        using var own = settings.Open(primary, Session.Patient);
        RequireVerifiable(settings, own);
        string log = isRunning ? "its log" : OwnService.Pooler.Start(pooler, settings.Port, output);
        output.Step("Pooler", $"{settings.Name}, PgBouncer {version}, {settings.PoolMode} mode");
        if (settings.PoolMode != "session" && version < PgBouncerFiles.FirstWithPreparedStatements)
        {
            output.Step(
                "Warning", $"this PgBouncer {Drivers.PreparedDanger}. Use 1.21 or later, or follow "
                    + "\"pgraft uri --for DRIVER\" in every application.");
        }

        AwaitServing(own, log);
        output.Result(
            new JsonObject
            {
                ["name"] = settings.Name,
                ["address"] = $"{settings.Endpoint}",
                ["pool_mode"] = settings.PoolMode,
            },
            $"The pooler has joined. At {settings.Endpoint}, DATABASE leads to the primary, and "
                + $"DATABASE{ClientString.StandbySuffix} to a standby.\nThe servers' login rules "
                + "must admit your users from this host, with scram-sha-256.");
        return ExitCode.Done;
    }

    public static string Identify(Endpoint contact, JoinToken token)
    {
        using var session = TokenLogin.LogIn(contact, token);
        return session.IsTrue("to_regproc('pgraft.add_pooler') IS NOT NULL")
            ? (string)session.Value("(SELECT system_identifier::text FROM pg_control_system())")!
            : throw new CommandException(
                ExitCode.Refused, "poolers need version 1.3 of the extension",
                "Upgrade all members, and run ALTER EXTENSION pgraft UPDATE in the database "
                    + "postgres on the primary.");
    }

    // Creates the pooler's role, and returns the primary. Only the primary can create it.
    private Endpoint Add(PoolerSettings settings, Endpoint server, JoinToken token)
    {
        using var session = TokenLogin.LogIn(server, token);
        session.AllowWrites();
        var answer = session.Value(
            "pgraft.add_pooler($1, $2, $3, $4)", settings.Name,
            ReplicationLogin.VerifierOf(settings.Password), settings.Endpoint, settings.PoolMode)!;
        var servers = answer["servers"]!.AsArray();
        var primary = Endpoint.OfMember(
            (string?)servers.FirstOrDefault(s => (string?)s!["role"] == "primary")?["address"]);
        if (primary is not null && (bool)answer["is_added"]!)
        {
            ClusterWatch.WriteServers(_home, servers);
            WarnOfTrust(primary, (string?)answer["trusting_lines"]);
            return primary;
        }

        return primary is not null && primary != server
            ? Add(settings, primary, token)
            : throw new CommandException(ExitCode.Unavailable, "the cluster has no primary");
    }

    private PoolerSettings Plan(Endpoint contact, string systemId, bool isRunning)
    {
        var before = Files.Exists($"{_home}/{PoolerSettings.FileName}")
            ? PoolerSettings.Read(_home)
            : Begin(contact, systemId);
        var asked = before with
        {
            Address = options.Address ?? before.Address,
            PoolMode = poolMode ?? before.PoolMode,
            CertificateFile = options.CertificateFile ?? before.CertificateFile,
            KeyFile = options.KeyFile ?? before.KeyFile,
            AuthorityFile = options.AuthorityFile ?? before.AuthorityFile,
        };
        (string Problem, string Hint)? obstacle =
            before.SystemId != systemId
                ? ("belongs to another cluster", "Name another directory with -D.")
            : (options.Port ?? before.Port) != before.Port
                ? ($"has port {before.Port}", "Remove it first, or add another with -D.")
            : isRunning && asked != before
                ? ("runs with other options", "Stop it, and run this command again.")
            : null;
        if (obstacle is var (problem, hint))
        {
            throw new CommandException(ExitCode.Refused, $"the pooler in {_home} {problem}", hint);
        }

        Network.RequireOwn(asked.Address);
        CheckFiles(asked);
        return asked;
    }

    private PoolerSettings Begin(Endpoint contact, string systemId)
    {
        if (Files.List(_home).Any(path => Path.GetFileName(path)
            is not ("lock" or $"{PoolerSettings.FileName}.pgraft-new")))
        {
            throw new CommandException(
                ExitCode.Refused, $"\"{_home}\" is not empty, and no pooler",
                "Name another directory with -D.");
        }

        string address = options.Address ?? Network.AddressTowards(contact);
        var own = Network.RequireOwn(address);
        int port = Network.ChoosePort(
            options.Port, UsualPort, "--port",
            p => Network.CanBind(own, p) && Network.CanBind(IPAddress.Loopback, p));
        return new(
            $"pooler_{RandomNumberGenerator.GetHexString(8, lowercase: true)}",
            JoinToken.NewPassword(), systemId, address, port, "session", PgBouncer.Find(), null,
            null, null);
    }

    private static void CheckFiles(PoolerSettings settings)
    {
        if ((settings.CertificateFile is null) != (settings.KeyFile is null))
        {
            throw new CommandException(
                ExitCode.Usage, "a certificate and its key are needed together",
                "Give --cert-file and --key-file.");
        }

        foreach (string file in
            ((string?[])[settings.CertificateFile, settings.KeyFile, settings.AuthorityFile])
                .OfType<string>())
        {
            File.OpenHandle(file).Dispose();
        }
    }

    // The certificate is self-signed: with one from the cluster's authority, the pooler could pose
    // as a member.
    private void WriteOwnFiles(PoolerSettings settings)
    {
        if (!Files.Exists($"{_home}/{PgBouncerFiles.Local}"))
        {
            Files.Write($"{_home}/{PgBouncerFiles.Local}", LocalText);
        }

        if (!Files.Exists($"{_home}/{PgBouncerFiles.Certificate}"))
        {
            using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            var request = new CertificateRequest(
                $"CN=pgraft {settings.Name}", key, HashAlgorithmName.SHA256);
            request.CertificateExtensions.Add(Secrets.NameOf(settings.Address));
            var now = DateTimeOffset.UtcNow;
            using var own =
                request.CreateSelfSigned(now.AddDays(-1), now.AddYears(CertificateYears));
            Files.Write($"{_home}/{PgBouncerFiles.Key}", key.ExportPkcs8PrivateKeyPem() + "\n");
            Files.Write($"{_home}/{PgBouncerFiles.Certificate}", own.ExportCertificatePem() + "\n");
        }
    }

    private static void RequireVerifiable(PoolerSettings settings, Session own)
    {
        var answer = own.Value("pgraft.pooler_poll('starting', '')")!;
        var certificate = new ServerCertificate(own.Server.Host, own.Certificates);
        string authority = PoolerLogins.Of("", answer["logins"]!).Authority;
        if (certificate.FindProblem(authority, settings.UsersAuthorities) is { } problem)
        {
            throw new CommandException(
                ExitCode.Unfinished, $"PgBouncer could not verify {own.Server}: {problem}",
                "Run the command again with --ca-file and the root of the servers' certificates, "
                    + "which must name their addresses. \"pgraft remove --here\" takes it back.");
        }
    }

    // The pooler always asks for passwords, but any process on this host can bypass the pooler.
    private void WarnOfTrust(Endpoint primary, string? lines)
    {
        if (lines is not null)
        {
            output.Step(
                "Warning", $"line {lines} of pg_hba.conf on {primary} may admit this host without "
                    + "a password. Then any user of this host can log in, bypassing the pooler.");
        }
    }

    private void AwaitServing(Session own, string log)
    {
        try
        {
            Wait.For(output, StartLimit, () => (string?)own.Value("""
                (SELECT split_part(application_name, ': ', 2) FROM pg_stat_activity
                WHERE usename = session_user AND pid <> pg_backend_pid()
                ORDER BY state_change DESC LIMIT 1)
                """) is var state && state == PoolerService.Serving
                ? null
                : $"the pooler's state is \"{(state is null or "" ? "not connected" : state)}\"");
        }
        catch (CommandException e)
        {
            throw e.With(ExitCode.Unfinished, $"See {log}, and run the same command again.");
        }
    }
}

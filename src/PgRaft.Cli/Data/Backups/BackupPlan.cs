// The row of pgraft.backup_plan, and the configuration of pgBackRest that each host makes of it.
//
// A copy of the database has that row too, and must never write to the repository. So the row has a
// mark that is derived from the cluster's secret, and a host uses the row only if its own secret
// gives the same mark. While "pgraft rotate" replaces the secret, the marks of the old and the new
// secret are both accepted.
// Threading: one thread. Failure: CommandException or IOException.
using System.Security.Cryptography;
using System.Text;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Consensus.Transport.Security;

namespace PgRaft.Cli.Data;

/// <param name="Place">The repository.</param>
/// <param name="Program">The path of pgBackRest on every host.</param>
/// <param name="KeepDays">How far back one can restore.</param>
/// <param name="IsDue">Whether the schedule asks for a backup now.</param>
internal sealed record BackupPlan(RepositoryPlace Place, string Program, int KeepDays, bool IsDue)
{
    // After a failed backup, the next attempt is due within ten minutes.
    private const string Query = """
        SELECT repository, options, program,
            ceil(extract(epoch FROM keep) / 86400)::integer AS keep_days,
            coalesce(now() >= last_backup_at + every, true)
                AND coalesce(now() >= failed_at + least(every, '10 min'), true) AS is_due
        FROM pgraft.backup_plan WHERE cluster_mark IN ($1, $2, $3)
        """;

    /// <summary>False while the extension has its version 1.2.</summary>
    public static bool CanExist(Session session) =>
        session.IsTrue("to_regclass('pgraft.backup_plan') IS NOT NULL");

    public static string MarkOf(LocalServer server) =>
        MarkOf(Files.ReadBytes($"{server.Home}/{Secrets.Secret}"));

    /// <summary>Gives the plan the mark of a new secret, so that it stays valid after a
    /// rotation.</summary>
    public static void MoveMark(Session primary, string oldMark, string secret) => primary.Execute(
        "UPDATE pgraft.backup_plan SET cluster_mark = $2 WHERE cluster_mark IN ($1, $2)", oldMark,
        MarkOf(Encoding.UTF8.GetBytes(secret)));

    /// <summary>Returns the plan, or null if this cluster has none.</summary>
    /// <param name="server">The server on this host.</param>
    /// <param name="local">A superuser's session on it.</param>
    public static BackupPlan? Read(LocalServer server, Session local) =>
        Files.Exists($"{server.Home}/{Secrets.Secret}") && CanExist(local)
        && local.Rows(Query, MarksOf(server)) is [{ } row]
            ? new(
                new((string)row["repository"]!, (string)row["options"]!), (string)row["program"]!,
                (int)row["keep_days"]!, (bool)row["is_due"]!)
            : null;

    public static BackupPlan Require(LocalServer server, Session local) =>
        Read(server, local) ?? throw new CommandException(
            ExitCode.Refused, "backups are not set up for this cluster",
            "Run \"pgraft backup setup --repo PLACE\" on the primary's host.");

    /// <summary>Brings pgBackRest's configuration in a directory up to date. The default is
    /// pgBackRest's directory within the member's.</summary>
    public PgBackRest Configure(LocalServer server, Session local, string? directory = null)
    {
        var tool = directory is null ? PgBackRest.Of(server, Program) : new(Program, directory);
        var socket = local.Server;
        tool.Configure(Place.Options, $"""
            repo1-retention-full-type=time
            repo1-retention-full={KeepDays}
            pg1-path={server.Data}
            pg1-port={socket.Port}
            pg1-user={local.Value("current_user")}
            {(socket.Host[0] == '/' ? "" : "#")}pg1-socket-path={socket.Host}

            """);
        return tool;
    }

    private static string MarkOf(byte[] secret) =>
        Convert.ToHexStringLower(HMACSHA256.HashData(secret, "backups"u8));

    private static object?[] MarksOf(LocalServer server) =>
    [
        .. ((string[])["", SecretSuffix.Old, SecretSuffix.New])
            .Select(suffix => Files.TryRead($"{server.Home}/{Secrets.Secret}{suffix}"))
            .Select(secret => secret is null ? null : MarkOf(RawText.Encode(secret))),
    ];
}

// What the cluster has of all that its file can ask for, as the leader and the servers report it.
// Threading: immutable. Failure: CommandException.
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

/// <param name="Settings">The cluster's settings, and the rules of failover.</param>
/// <param name="Servers">How far each server has the settings.</param>
/// <param name="Last">What the last comparison has recorded.</param>
internal sealed record RealState(
    IReadOnlyDictionary<string, string> Settings, StateRow[] Servers, Fulfilled Last)
{
    private const string OwnValues = """
        SELECT name, coalesce((SELECT f.setting FROM pg_file_settings f
            WHERE lower(f.name) = s.name AND f.sourcefile NOT LIKE '%/postgresql.auto.conf'
            ORDER BY seqno DESC LIMIT 1), boot_val) AS value
        FROM pg_settings s WHERE name = ANY (string_to_array($1::text, ' '::text))
        """;

    /// <summary>The settings that are no texts. The server corrects how their values are
    /// spelled.</summary>
    public string[] Typed { get; init; } = [];

    /// <summary>The five limits as this server's own files have them.</summary>
    public Dictionary<string, string> OwnLimits { get; init; } = [];

    /// <summary>The servers' values of each setting that was unset, if they differ.</summary>
    public IReadOnlyDictionary<string, string> Uneven { get; init; } =
        new Dictionary<string, string>();

    /// <summary>It is null while each server goes by its own files.</summary>
    public string[]? Logins { get; init; }

    public StateRow[] LoginServers { get; init; } = [];

    /// <summary>Its times are written as <see cref="Duration.ToSql"/> does.</summary>
    public BackupPlan? Plan { get; init; }

    public bool IsPlanInTable { get; init; }

    public bool IsArchiving { get; init; }

    public bool HasBackup { get; init; }

    /// <param name="server">This host's member.</param>
    /// <param name="local">A superuser's session on it.</param>
    public static RealState Read(LocalServer server, Session local)
    {
        var last = Fulfilled.Read(local, isLinearizable: true);
        var settings = Pairs(local, "TABLE pgraft.config");
        var real = new RealState(
            Rules.ValuesOf(Rules.Read(local)).UnionBy(settings, s => s.Key).ToDictionary(),
            ServerStates.Read(local, "pgraft.config_status").Servers, last)
        {
            Typed =
            [
                .. local.Rows("SELECT lower(name) FROM pg_settings WHERE vartype <> 'string'")
                    .Select(row => (string)row!["lower"]!),
            ],
            OwnLimits = Pairs(local, OwnValues, string.Join(' ', ClusterSettings.Limits)),
        };

        // The extension's version 1.2 has neither login rules nor backups.
        return BackupPlan.CanExist(local) ? real.WithLogins(local).WithPlan(server, local) : real;
    }

    private static Dictionary<string, string> Pairs(
        Session local, string query, params object?[] arguments) => local.Rows(query, arguments)
        .ToDictionary(row => (string)row!["name"]!, row => (string)row!["value"]!);

    private RealState WithLogins(Session local)
    {
        var states = ServerStates.Read(local, "pgraft.login_rules_status");
        return states.Has("own files") ? this : this with
        {
            LoginServers = states.Servers,
            Logins =
            [
                .. local.Rows("TABLE pgraft.login_rules ORDER BY number")
                    .As(ViewJson.Default.RuleRowArray)
                    .Where(row => row.File == LoginRules.HbaName).Select(row => row.Rule),
            ],
        };
    }

    private RealState WithPlan(LocalServer server, Session local)
    {
        string? Plain(string? time) => time is null ? null : Duration.ToSql(TimeSpan.FromSeconds(
            (double)local.Value("extract(epoch FROM $1::interval)::float8", time)!));

        var (plan, state) = (BackupPlan.Read(server, local), BackupState.Read(local));
        return this with
        {
            Plan = plan is null
                ? null
                : plan with { Every = Plain(plan.Every)!, VerifyEvery = Plain(plan.VerifyEvery) },
            IsPlanInTable = PlanTable.Exists(local),
            IsArchiving = state?.IsArchiving == true,
            HasBackup = state is { LastBackupAt: not null }
                and ({ SecondRepository: null } or { SecondLastBackupAt: not null }),
        };
    }
}

// What a member gives for a token (pgraft.enroll), and what a new server takes of its settings.
// It is kept in a file until the join is done, so that a long copy may outlast the token.
// Threading: immutable. Failure: CommandException with the likely cause.
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Npgsql;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Member;

internal sealed record Enrollment(
    string Cluster, string SystemId, int Major, string Secret, string Passfile, string Authority,
    string? AuthorityKey, byte[] Hba, Dictionary<string, string> Settings)
{
    public const string FileName = "enrollment.json";

    // These values apply unless the member has others. The configuration of a replaced database may
    // have left values with which commits or the archive would be lost.
    private static readonly Dictionary<string, string> SafeDefaults = new()
    {
        ["archive_mode"] = "off",
        ["archive_command"] = "",
        ["archive_library"] = "",
        ["archive_cleanup_command"] = "",
        ["restore_command"] = "",
        ["fsync"] = "on",
        ["full_page_writes"] = "on",
        ["synchronous_commit"] = "on",
    };

    /// <summary>The member's pg_ident.conf, or null if it runs release 1.2 or has no such
    /// file.</summary>
    public byte[]? Ident { get; init; }

    /// <summary>The names of the settings in the member's pgraft.conf, or null if it runs release
    /// 1.2.</summary>
    public string[]? Overrides { get; init; }

    /// <summary>The new secrets, while "pgraft rotate" waits for a witness to fetch them. Otherwise
    /// it is null.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public NewSecrets? Rotation { get; init; }

    public static bool IsOfOneHost(string setting) => SettingScopes.IsOfOneHost(setting);

    public static Enrollment Fetch(Endpoint member, JoinToken token) =>
        FetchAny(member, token) is { Rotation: null } enrollment
            ? enrollment
            : throw new CommandException(
                ExitCode.Refused, "the cluster's secrets are being replaced",
                "Finish \"pgraft rotate\" first, and join with a new token.");

    public static Enrollment FetchAny(Endpoint member, JoinToken token)
    {
        using var session = LogIn(member, token);
        return Fetch(session);
    }

    public static Enrollment Fetch(Session session) =>
        session.Value("pgraft.enroll()").Deserialize(SetupJson.Default.Enrollment)!;

    public static Enrollment Read(LocalServer server) => JsonSerializer.Deserialize(
        File.ReadAllText($"{server.Home}/{FileName}"), SetupJson.Default.Enrollment)!;

    public void Write(LocalServer server) => Files.Write(
        $"{server.Home}/{FileName}", JsonSerializer.Serialize(this, SetupJson.Default.Enrollment));

    /// <summary>Returns the settings that every server should have.</summary>
    public IEnumerable<KeyValuePair<string, string>> ReadSharedSettings() => Settings
        .UnionBy(SafeDefaults.Where(s => Major > 14 || s.Key != "archive_library"), s => s.Key)
        .Where(s => !IsOfOneHost(s.Key));

    /// <summary>Whether the member has a setting in pgraft.conf. Release 1.2 does not say, so then
    /// it is what "pgraft init" usually puts there.</summary>
    public bool IsOverride(string name) => Overrides?.Contains(name)
        ?? name is "shared_preload_libraries" or "wal_log_hints" or "max_slot_wal_keep_size";

    /// <summary>The member's rules of pg_hba.conf.</summary>
    public string[] ReadRules() => ConfigText.RulesOf(Encoding.Latin1.GetString(Hba));

    public static Session LogIn(Endpoint member, JoinToken token)
    {
        try
        {
            return Session.Open(member, token.Role, token.Password, Session.Patient);
        }
        catch (CommandException e) when (e.SqlState is PostgresErrorCodes.InvalidPassword
            or PostgresErrorCodes.InvalidAuthorizationSpecification)
        {
            throw new CommandException(
                ExitCode.Refused, $"{member} does not accept the token from this host",
                "It has expired, was revoked or is another cluster's: run \"pgraft token\" on a "
                    + "member. Or pgraft's block in pg_hba.conf there lacks this host's network.",
                e.Message);
        }
        catch (CommandException e) when (e.SqlState is null)
        {
            throw new CommandException(
                ExitCode.Unavailable, $"no server at {member} accepts this token",
                "Name a member and PostgreSQL's port, as \"pgraft token\" prints them, and check "
                    + "that the token is valid and that no firewall is in the way.",
                e.Message);
        }
    }
}

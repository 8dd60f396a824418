// All servers of the cluster during a rotation, read replicas too. The list is read again for each
// step, so a server that is permanently lost can be removed meanwhile.
//
// Each server takes one of two passwords, by how far it has replayed, so every login tries both.
// Threading: one thread. Failure: CommandException. A server that is down is waited for.
using System.Text.Json;
using Npgsql;
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

/// <param name="cluster">Returns a new access at each call, because the password file
/// changes.</param>
/// <param name="secrets">The new secrets.</param>
/// <param name="stallLimit">How long each wait may last without progress.</param>
/// <param name="output">Receives what is being waited for.</param>
internal sealed class RotatingServers(
    Func<ClusterAccess> cluster, NewSecrets secrets, TimeSpan stallLimit, Output output)
{
    /// <summary>An SQL condition that is true on a server that replays the new password only after
    /// a delay.</summary>
    public const string IsDelayed =
        "pg_is_in_recovery() AND current_setting('recovery_min_apply_delay') <> '0'";

    private const string OlderSessions = """
        SELECT pid, substring(application_name FROM '^pgraft_([0-9]{1,9})_')::integer AS standby
        FROM pg_stat_activity
        WHERE usename = current_user AND backend_start <
            (SELECT backend_start FROM pg_stat_activity WHERE pid = pg_backend_pid())
        """;

    // The standbys normally have the change of the password within milliseconds.
    private const int SpreadLimitMs = 2000;

    // This decides which password is tried first, because each login that fails puts a line into
    // that server's log.
    private bool _hasNewPassword = secrets.Stage > RotationStage.Prepared;

    public static Endpoint AddressOf(MemberRow member) =>
        member.Server ?? throw new CommandException(
            ExitCode.Unavailable, $"the address of node {member.NodeId} is not known");

    public static RotationState Ask(Session session, string request) => session
        .Value("pgraft.rotate($1)", request).Deserialize(RotationJson.Default.RotationState)!;

    /// <summary>Returns all nodes, witnesses and read replicas too, ordered by node id.</summary>
    public MemberRow[] Members()
    {
        var access = cluster();
        using var session = access.Open();
        return access.Members(session);
    }

    /// <summary>Takes every server to a stage, and returns their answers. They are asked in the
    /// order of their node ids, so if two rotations begin at once, the first server accepts only
    /// one.</summary>
    /// <param name="stage">The stage to reach. A server that is further stays where it is.</param>
    /// <param name="witnesses">See <see cref="NewSecrets.Witnesses"/>.</param>
    /// <param name="lastId">The node id of a server that is asked after all others, or 0.</param>
    public RotationState[] Advance(RotationStage stage, int[]? witnesses = null, int lastId = 0)
    {
        byte[] request = JsonSerializer.SerializeToUtf8Bytes(
            secrets with { Stage = stage, Witnesses = witnesses ?? [] },
            RotationJson.Default.NewSecrets);
        var states = new Dictionary<int, RotationState>();
        Until(() =>
        {
            foreach (var server in Servers().Where(s => !states.ContainsKey(s.NodeId))
                .OrderBy(s => s.NodeId == lastId))
            {
                states[server.NodeId] = Send(server, request, stage);
            }
        });
        return [.. states.Values];
    }

    /// <summary>Afterwards only the new password gives a way in, on any server but a delayed one.
    /// </summary>
    public void ReplacePassword() => Until(() =>
    {
        // A failover may lose the change, so all of this is repeated if a part fails.
        ChangePassword();
        var servers = Servers();

        // Until no failover can lose it any more, the servers find the primary's password
        // themselves (RotatingHost.FollowPassword).
        Array.ForEach(servers, server => OpenWithNewPassword(server)?.Dispose());
        Advance(RotationStage.HasPassword);
        foreach (var server in servers)
        {
            using var session = OpenWithNewPassword(server);
            if (session is not null)
            {
                EndOlderSessions(session, servers);
            }
        }

        RevokeTokens();
    });

    /// <summary>Revokes all tokens on the primary. That is enough, because standbys ask the primary
    /// before they answer a token (join_tokens.c).</summary>
    public void RevokeTokens()
    {
        using var primary = OpenPrimary();
        primary.Value(ClusterRoles.EndTokens);
    }

    /// <summary>Opens a session for writes. If the primary is alone, the session commits locally,
    /// because in "strict" it would wait for a standby.</summary>
    public Session OpenPrimary()
    {
        var primary = Open(Servers().FirstOrDefault(server => server.Role == "primary")
            ?? throw new CommandException(ExitCode.Unavailable, "the cluster has no primary"));
        primary.AllowWrites();
        primary.CommitLocallyIfAlone();
        return primary;
    }

    /// <summary>Repeats the work while a server is unavailable, or the primary changes.</summary>
    public void Until(Action work) => Wait.For(output, stallLimit, () =>
    {
        try
        {
            work();
            return null;
        }
        catch (CommandException e) when (e.SqlState is PostgresErrorCodes.InvalidPassword
            or PostgresErrorCodes.ReadOnlySqlTransaction)
        {
            return e.Message;
        }
    });

    private MemberRow[] Servers() => [.. Members().Where(member => member.Role != "witness")];

    private RotationState Send(MemberRow server, byte[] request, RotationStage stage)
    {
        using var session = Open(server);
        var state = Ask(session, Envelope.Seal(request, Ask(session, "").Key));
        return state.StageIn(secrets) >= stage && state.Problem is null ? state
            : state.Stage > RotationStage.Drafted && state.RotationId != secrets.Id
                ? throw new CommandException(
                    ExitCode.Refused, $"another rotation has not finished on node {server.NodeId}",
                    $"Run \"pgraft rotate\" on its host, {session.Server.Host}.")
            : throw new CommandException(
                ExitCode.Unavailable, $"node {server.NodeId}: {state.Problem}");
    }

    // Sessions outlast their password, so the standbys keep streaming. The commit does not wait for
    // them, because when this step is repeated, they may be unable to connect until it is
    // committed.
    private void ChangePassword()
    {
        using var primary = OpenPrimary();
        primary.Execute("SET synchronous_commit = local");
        primary.Value("pgraft.rotate('password')");
        _hasNewPassword = true;
        var lsn = primary.Value("pg_current_wal_lsn()");
        long giveUpMs = Environment.TickCount64 + SpreadLimitMs;
        Wait.For(output, stallLimit, () => Environment.TickCount64 < giveUpMs && primary.IsTrue(
            "EXISTS (SELECT FROM pg_stat_replication WHERE flush_lsn < $1::pg_lsn)", lsn)
            ? "the standbys do not have the new password yet"
            : null);
    }

    // Returns null for a delayed replica that has not replayed the password yet, because the
    // rotation does not wait for it.
    private Session? OpenWithNewPassword(MemberRow server)
    {
        if (TryOpen(server, secrets.Password) is { } session)
        {
            return session;
        }

        using var old = Open(server);
        return old.IsTrue(IsDelayed) ? null : throw new CommandException(
            ExitCode.Unavailable, $"node {server.NodeId} has not replayed the new password");
    }

    // Ends the replication role's older sessions. Any session can take a standby's name, so those
    // of standbys are ended too. Standbys connect again at once, and each has to be back before the
    // next is ended, so that commits always find one.
    private void EndOlderSessions(Session session, MemberRow[] servers)
    {
        foreach (var old in session.Rows(OlderSessions))
        {
            session.Value("pg_terminate_backend($1::integer)", old!["pid"]);
            bool isStandby =
                servers.Any(s => s.Role == "standby" && s.NodeId == (int?)old["standby"]);
            Wait.For(output, stallLimit, () =>
                session.IsTrue("$1::integer IN (SELECT pid FROM pg_stat_activity)", old["pid"])
                    ? $"process {old["pid"]} on {session.Server} has the old password, and runs"
                : isStandby && !session.IsTrue(
                    "EXISTS (SELECT FROM pg_stat_replication "
                        + "WHERE starts_with(application_name, $1) AND state = 'streaming')",
                    $"pgraft_{old["standby"]}_")
                    ? $"node {old["standby"]} does not stream with the new password; see its log"
                : null);
        }
    }

    private Session Open(MemberRow server) =>
        TryOpen(server, _hasNewPassword ? secrets.Password : secrets.OldPassword)
        ?? TryOpen(server, _hasNewPassword ? secrets.OldPassword : secrets.Password)
        ?? throw new CommandException(
            ExitCode.Unavailable, $"node {server.NodeId} takes neither replication password");

    private static Session? TryOpen(MemberRow server, string password)
    {
        try
        {
            return new ReplicationLogin(password).Open(AddressOf(server), Session.Patient);
        }
        catch (CommandException e) when (e.SqlState == PostgresErrorCodes.InvalidPassword)
        {
            return null;
        }
    }
}

// Ends all writing on the primary, while it can still remove the other members and save the
// cluster's state. So the standbys have every commit, and the state has every key.
//
// A smart shutdown does that: the server admits no new session, and runs until the last has ended,
// which is the caller's. Poolers hold their clients from before that until a primary answers again.
// Threading: one thread. Failure: CommandException; the server stops when the caller's session
// ends.
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

/// <param name="side">The primary.</param>
/// <param name="local">A superuser's session on it.</param>
/// <param name="output">Told of the progress.</param>
internal sealed class Standstill(Side side, Session local, Output output)
{
    /// <summary>The extension's version 1.3 ignores a request to hold clients for longer.</summary>
    public const int UsualHoldSeconds = 60;

    // This is the longest time that pgraft.pooler_poll() accepts.
    private const int LongestHoldSeconds = 3600;

    private const string Announce = """
        set_config('application_name', 'pgraft change until '
            || (extract(epoch FROM clock_timestamp()) * 1000 + $1::integer)::bigint, false)
        """;

    private const string HaveHeard = """
        NOT EXISTS (SELECT FROM pgraft.poolers WHERE paused_until < clock_timestamp() + '30 s')
        """;

    private const string EndSessions = """
        (SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
        WHERE backend_type = 'client backend' AND pid <> pg_backend_pid())
        """;

    private const string HasAll = """
        EXISTS (SELECT FROM pg_stat_replication
            WHERE starts_with(application_name, $1) AND flush_lsn >= $2::pg_lsn)
        """;

    private const string LateSlots = """
        (SELECT string_agg(slot_name, ', ') FROM pg_replication_slots
        WHERE active AND NOT temporary AND confirmed_flush_lsn < $1::pg_lsn)
        """;

    private const int HearingMs = 2000;

    // pg_recvlogical flushes every 10 s, and reports every 10 s.
    private const int ConfirmingMs = 25_000;

    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan Rest = TimeSpan.FromMilliseconds(10);

    /// <summary>A hold ends as soon as there is a primary, so a generous one costs nothing.
    /// </summary>
    public static int HoldSecondsFor(long pauseSeconds) =>
        (int)Math.Clamp(pauseSeconds * 3, UsualHoldSeconds, LongestHoldSeconds);

    /// <summary>Makes the poolers hold their clients, even if the server stops.</summary>
    /// <param name="wait">How long to wait for running transactions, and for poolers.</param>
    /// <param name="seconds">How long they hold them at most.</param>
    public void HoldPoolers(TimeSpan wait, int seconds = UsualHoldSeconds)
    {
        using var change = PlannedChange.Begin(new(side.Server, output), wait, output);
        local.Value(Announce, seconds * 1000);
        local.Execute("NOTIFY pgraft_poolers");
        long giveUpMs = Environment.TickCount64 + HearingMs;
        while (!local.IsTrue(HaveHeard) && Environment.TickCount64 < giveUpMs)
        {
            Wait.Pause(Rest);
        }
    }

    /// <summary>Returns when no other session is left, and those standbys have all WAL.</summary>
    public void Reach(IEnumerable<LocalMember> standbys)
    {
        side.Installation.Run(
            new("pg_ctl", "stop", "--mode=smart", "--no-wait", "--pgdata", side.Data));
        Wait.For(output, Limit, () => !side.Server.IsStopping ? "the server still admits sessions"
            : (int)local.Value(EndSessions)! > 0 ? "a session does not end"
            : null);

        // The checkpoint also flushes commits that have not waited for the disk.
        local.Execute("CHECKPOINT");
        AwaitStandbys(standbys, Limit);
    }

    /// <summary>pg_upgrade refuses a slot with changes that are not confirmed, and a primary that
    /// stops does not wait for its consumers. Whether a late one lacks any is left to pg_upgrade.
    /// </summary>
    public void AwaitConsumers()
    {
        var end = local.Value("pg_current_wal_flush_lsn()");
        long giveUpMs = Environment.TickCount64 + ConfirmingMs;
        Wait.For(output, TimeSpan.FromMilliseconds(2 * ConfirmingMs), () =>
            Environment.TickCount64 < giveUpMs && local.Value(LateSlots, end) is { } late
                ? $"the consumers of the slots {late} have not confirmed the last changes"
                : null);
    }

    /// <summary>Returns when those standbys have flushed the WAL that the primary has
    /// now.</summary>
    public void AwaitStandbys(IEnumerable<LocalMember> standbys, TimeSpan limit)
    {
        var end = local.Value("pg_current_wal_flush_lsn()");
        Wait.For(output, limit, () => standbys.FirstOrDefault(
            standby => !local.IsTrue(HasAll, $"pgraft_{standby.NodeId}_", end)) is { } late
            ? $"node {late.NodeId} lacks commits"
            : null);
    }
}

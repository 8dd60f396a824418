// Prepares clients for a switchover that the caller orders next: transactions that are running get
// time to finish, and then the poolers hold new ones back.
//
// The pause belongs to this session on the primary. So it ends when the session does, however the
// caller ends. It also ends when there is a new primary, or three seconds after the limit.
// Threading: one thread. Failure: only a warning, because safety does not depend on it.
using System.Diagnostics;

namespace PgRaft.Cli.Client;

internal sealed class PlannedChange(Session? primary) : IDisposable
{
    public static readonly TimeSpan UsualLimit = TimeSpan.FromSeconds(5);

    // An overloaded primary is a common reason for a switchover, and needs long for its answers.
    // Together they may take this much longer than the limit.
    private const int AnswerSeconds = 15;

    private const string Running = """
        (SELECT count(*) FROM pg_stat_activity
        WHERE backend_type = 'client backend' AND xact_start < $1::timestamptz
            AND NOT starts_with(application_name, 'pgraft'))
        """;

    private static readonly TimeSpan LongestLimit = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan Rest = TimeSpan.FromMilliseconds(10);

    /// <summary>Parses the value of --wait.</summary>
    public static TimeSpan ParseLimit(string? text) => text is null ? UsualLimit
        : text.Trim() is "0" or "0s" ? TimeSpan.Zero
        : Duration.Parse(text) is var limit && limit <= LongestLimit ? limit
        : throw new CommandException(
            ExitCode.Usage, "a change waits for at most 1 minute",
            "The clients of poolers are held back for that long.");

    public static PlannedChange Begin(ClusterAccess cluster, TimeSpan limit, Output output)
    {
        Session? primary = null;
        try
        {
            int seconds = limit == TimeSpan.Zero ? Session.Brief : AnswerSeconds;
            long endMs = Environment.TickCount64 + (long)limit.TotalMilliseconds + (seconds * 1000);
            primary = OpenPrimary(cluster, seconds);
            if (primary is not null)
            {
                if (limit > TimeSpan.Zero)
                {
                    long beganMs = Environment.TickCount64;
                    EarlyCheckpoint.Make(primary, output);
                    endMs += Environment.TickCount64 - beganMs;
                }

                Prepare(primary, limit, endMs, output);
            }
        }
        catch (CommandException e)
        {
            output.Step("Warning", $"transactions and poolers are not waited for: {e.Message}");
        }

        return new(primary);
    }

    public void Dispose() => primary?.Dispose();

    // Returns null on a standby of a cluster that was set up by hand: it has no login for the
    // primary.
    private static Session? OpenPrimary(ClusterAccess cluster, int seconds)
    {
        if (cluster.Login is not null)
        {
            return cluster.OpenPrimaryOrGiveUp(seconds);
        }

        var local = cluster.Open();
        if (local.IsTrue("pg_is_in_recovery()"))
        {
            local.Dispose();
            return null;
        }

        return local;
    }

    // Waits for long transactions first, while the poolers do not hold clients back yet.
    private static void Prepare(Session primary, TimeSpan limit, long endMs, Output output)
    {
        Session InTime()
        {
            primary.Seconds = Math.Max(
                (int)((endMs - Environment.TickCount64) / 1000), Session.Brief);
            return primary;
        }

        var clock = Stopwatch.StartNew();
        var begun = InTime().Value("now()");
        int running;
        while ((running = (int)InTime().Value(Running, begun)!) > 0 && clock.Elapsed < limit / 2)
        {
            Wait.Pause(Rest);
        }

        if (running > 0)
        {
            output.Step("Warning", $"transactions that are still running may be ended: {running}");
        }

        if (limit > TimeSpan.Zero)
        {
            ReplayWait.Run(InTime, () => clock.Elapsed < limit / 2, output);
        }

        if (InTime().HasPoolers && InTime().IsTrue("EXISTS (SELECT FROM pgraft.poolers)"))
        {
            var left = limit - TimeSpan.FromTicks(Math.Min(clock.Elapsed.Ticks, limit.Ticks / 2));
            primary.Seconds = Math.Max(
                InTime().Seconds, Session.Brief + (int)left.TotalSeconds + 1);
            primary.ShowWarnings(output);
            primary.Execute("CALL pgraft.pause_poolers($1::interval)", Duration.ToSql(left));
        }
    }
}

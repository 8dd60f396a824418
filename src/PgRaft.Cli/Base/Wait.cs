// Waits for something that a server only shows when it is asked, and shows the user what it is
// waiting for.
// Threading: blocks the caller. Failure: CommandException with the last reason.
using System.Diagnostics;

namespace PgRaft.Cli.Base;

internal static class Wait
{
    /// <summary>The members notice within this time that a server has come or gone.</summary>
    public static readonly TimeSpan Settling = TimeSpan.FromSeconds(15);

    /// <summary>The pause between two questions.</summary>
    public static readonly TimeSpan Rest = TimeSpan.FromMilliseconds(100);

    private static readonly TimeSpan RefusalRest = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan TellAfter = TimeSpan.FromSeconds(2);

    /// <param name="output">Shows the reason.</param>
    /// <param name="limit">It starts again with each new reason, because a new reason is
    /// progress.</param>
    /// <param name="whyNot">Returns the reason to wait, or null when the wait is over. An
    /// unavailable server counts as a reason.</param>
    public static void For(Output output, TimeSpan limit, Func<string?> whyNot)
    {
        var (total, stalled) = (Stopwatch.StartNew(), Stopwatch.StartNew());
        var reasons = new HashSet<string>();
        while (Ask(whyNot) is { } reason)
        {
            if (reasons.Add(reason))
            {
                stalled.Restart();
            }

            if (stalled.Elapsed > limit)
            {
                throw new CommandException(
                    ExitCode.Unfinished, $"no progress for {limit.TotalSeconds:0} s: {reason}");
            }

            if (total.Elapsed > TellAfter)
            {
                output.Progress("Waiting", reason);
            }

            Pause(Rest);
        }
    }

    /// <summary>Tries again while a server is unavailable.</summary>
    public static T Get<T>(Output output, TimeSpan limit, Func<T> get)
    {
        T result = default!;
        For(output, limit, () =>
        {
            result = get();
            return null;
        });
        return result;
    }

    /// <summary>Tries again for the time of <see cref="Settling"/> while the cluster refuses, or
    /// has no leader. Both mean that nothing was done. The last refusal is thrown as it
    /// is.</summary>
    /// <param name="output">Shows the reason.</param>
    /// <param name="mayPass">Returns false if waiting cannot help.</param>
    /// <param name="attempt">The check or the order.</param>
    public static void WhileRefused(Output output, Func<bool> mayPass, Action attempt)
    {
        for (var clock = Stopwatch.StartNew(); ;)
        {
            try
            {
                attempt();
                return;
            }
            catch (CommandException e) when (e.Code is ExitCode.Refused or ExitCode.Unavailable
                && clock.Elapsed < Settling)
            {
                output.Progress("Waiting", e.Message);
                Pause(RefusalRest);
                if (!IsWorthIt(mayPass))
                {
                    throw;
                }
            }
        }
    }

    public static void Pause(TimeSpan time) => Thread.Sleep(time);

    // An error of this question must not take the place of the refusal.
    private static bool IsWorthIt(Func<bool> mayPass)
    {
        try
        {
            return mayPass();
        }
        catch (CommandException e)
        {
            return e.Code == ExitCode.Unavailable;
        }
    }

    private static string? Ask(Func<string?> whyNot)
    {
        try
        {
            return whyNot();
        }
        catch (CommandException e) when (e.Code is ExitCode.Unavailable or ExitCode.Unfinished)
        {
            return e.Message;
        }
    }
}

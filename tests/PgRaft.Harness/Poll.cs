// Waiting in tests: ask again until the answer is right or a deadline has passed. Nothing here
// waits for a fixed time and hopes.
//
// Threading: no state. Failure: TimeoutException that says what was awaited and the last answer.

using System.Diagnostics;
using Npgsql;

namespace PgRaft.Harness;

internal static class Poll
{
    public static readonly TimeSpan DefaultDeadline = TimeSpan.FromSeconds(20);

    // These limit how often a question is asked; the answer decides when the wait is over. Most
    // questions start a backend on each server: asked without rest, they take a whole processor.
    private const double LeastRestMs = 10;
    private const double MostRestMs = 100;
    private const double RestPerQuestion = 5;

    // What has not happened for long is asked for less often, unless its time is measured.
    private const double MostLateRestMs = 300;
    private const double WaitPerRest = 8;

    /// <summary>
    /// Asks until <paramref name="done"/> accepts the answer, and returns it. A server that
    /// cannot be reached or reports an error has not answered yet.
    /// </summary>
    public static async Task<T> UntilAsync<T>(
        string what, Func<Task<T>> ask, Func<T, bool> done, TimeSpan? deadline = null)
    {
        var clock = Stopwatch.StartNew();
        var limit = deadline ?? DefaultDeadline;
        object? last = null;
        while (true)
        {
            var asked = clock.Elapsed;
            try
            {
                var answer = await ask();
                if (done(answer))
                {
                    return answer;
                }

                last = answer is IEnumerable<string> rows ? string.Join("; ", rows) : answer;
            }
            catch (Exception e) when (e is NpgsqlException or IOException or TimeoutException)
            {
                last = e.Message;
            }

            if (clock.Elapsed > limit)
            {
                throw new TimeoutException(
                    $"{what}: not within {limit.TotalSeconds} s; last answer: {last}");
            }

            var restMs = (clock.Elapsed - asked).TotalMilliseconds * RestPerQuestion;
            var mostMs = TestRun.SharesMachine
                ? Math.Clamp(asked.TotalMilliseconds / WaitPerRest, MostRestMs, MostLateRestMs)
                : MostRestMs;
            await Task.Delay((int)Math.Clamp(restMs, LeastRestMs, mostMs));
        }
    }

    /// <summary>The result of a call that would otherwise wait for a longer timeout of its own.
    /// </summary>
    public static Task<T> InTimeAsync<T>(this Task<T> call) => call.WaitAsync(DefaultDeadline);

    public static Task UntilAsync(string what, Func<Task<bool>> ask, TimeSpan? deadline = null)
    {
        return UntilAsync(what, ask, answer => answer, deadline);
    }

    public static Task UntilAsync(string what, Func<bool> ask, TimeSpan? deadline = null)
    {
        return UntilAsync(what, () => Task.FromResult(ask()), deadline);
    }
}

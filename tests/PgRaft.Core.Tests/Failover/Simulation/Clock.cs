// Virtual time, and the one source of chance. The same seed gives the same run.
// Threading: one thread. Failure: what an event throws ends the run.
namespace PgRaft.Core.Tests.Failover.Simulation;

internal sealed class Clock(int seed)
{
    private readonly PriorityQueue<Action, (long AtMs, long Number)> _events = new();
    private readonly Random _random = new(seed);
    private long _number;

    // Not 0, which means "never" in places.
    public long NowMs { get; private set; } = 1_000_000;

    public int Between(int least, int most) => _random.Next(least, most + 1);

    public bool Chance(int percent) => _random.Next(100) < percent;

    public T OneOf<T>(IReadOnlyList<T> all) => all[_random.Next(all.Count)];

    public void After(long delayMs, Action action) =>
        _events.Enqueue(action, (NowMs + delayMs, _number++));

    /// <summary>Runs events until something holds, or for so long; returns whether it holds.
    /// </summary>
    public bool Run(long limitMs, Func<bool>? isDone = null)
    {
        const int CheckMs = 50;
        long endMs = NowMs + limitMs;
        while (isDone?.Invoke() != true)
        {
            if (NowMs >= endMs)
            {
                return false;
            }

            long untilMs = Math.Min(endMs, NowMs + CheckMs);
            while (_events.TryPeek(out var action, out var at) && at.AtMs <= untilMs)
            {
                _events.Dequeue();
                NowMs = at.AtMs;
                action();
            }

            NowMs = untilMs;
        }

        return true;
    }
}

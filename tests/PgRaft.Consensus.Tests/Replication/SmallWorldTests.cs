// Every order of a bounded number of events in a small world. PGRAFT_WORLD_DEPTH=2 lets two more
// events happen; each makes it take some five times as long.
// Threading: one world after the other. Failure: names the rule and the events.
using System.Globalization;
using Xunit;

namespace PgRaft.Consensus.Tests.Replicators;

[Trait("Category", "slow")]
public sealed class SmallWorldTests
{
    private static readonly int Deeper = int.Parse(
        Environment.GetEnvironmentVariable("PGRAFT_WORLD_DEPTH") ?? "0",
        CultureInfo.InvariantCulture);

    [Fact]
    public void Every_entry_is_committed_whatever_is_lost() => TryAll(
        new WorldLimits { Entries = 2, Losses = 2, EntriesInMessage = 1 }, 7);

    [Fact]
    [Trait("Category", "release")]
    public void Every_entry_is_committed_while_many_write() => TryAll(
        new WorldLimits { Entries = 2, Crowds = 2, Ticks = 1 }, 8);

    [Fact]
    public void Every_entry_is_committed_while_members_change() => TryAll(
        new WorldLimits { Entries = 1, Changes = 2, Reads = 1 }, 8);

    [Fact]
    [Trait("Category", "release")]
    public void Every_entry_is_committed_by_five_members() => TryAll(
        new WorldLimits { Followers = 4, Entries = 1, Losses = 1 }, 6);

    [Fact]
    public void Every_entry_is_committed_while_the_log_is_compacted() => TryAll(
        new WorldLimits { Entries = 1, Losses = 1, Snapshots = 1 }, 8);

    [Fact]
    public void Every_entry_is_committed_by_members_far_away() => TryAll(
        new WorldLimits { Entries = 3, Losses = 1, Swaps = 1, IsFar = true }, 7);

    [Fact]
    public void Every_entry_is_committed_while_many_write_far_away() => TryAll(
        new WorldLimits
        {
            Entries = 1,
            Crowds = 2,
            Ticks = 1,
            EntriesInMessage = 9,
            IsFar = true,
        },
        8);

    private static void TryAll(WorldLimits limits, int depth)
    {
        int[] choices = new int[depth + Deeper];
        int[] counts = new int[choices.Length];
        var events = new List<WorldEvent>();
        int worlds = 0;
        int last;
        do
        {
            worlds++;
            var world = new SmallWorld(limits);
            for (last = 0; last < choices.Length; last++)
            {
                world.Possible(events);
                if (events.Count == 0)
                {
                    break;
                }

                counts[last] = events.Count;
                world.Do(events[choices[last]]);
            }

            world.Finish();
        }
        while (GoOn(choices, counts, last));

        TestContext.Current.TestOutputHelper?.WriteLine($"{worlds} orders of events");
    }

    // The next order: another last event, or else another one before it.
    private static bool GoOn(int[] choices, int[] counts, int length)
    {
        Array.Clear(choices, length, choices.Length - length);
        for (int i = length - 1; i >= 0; i--)
        {
            if (++choices[i] < counts[i])
            {
                return true;
            }

            choices[i] = 0;
        }

        return false;
    }
}

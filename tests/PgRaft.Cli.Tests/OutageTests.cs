// What pgraft status and pgraft check say while the database takes no writes.
using System.Diagnostics;
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

public sealed class OutageTests : ProgramTest
{
    [Fact]
    [Trait("Category", "slow")]
    public async Task A_restore_is_the_reason_for_an_outage_only_once_it_has_touched_the_cluster()
    {
        var (site, _) = await NewClusterAsync();
        await site.CrashAsync();
        var journal = JsonNode.Parse(File.ReadAllText($"{site.Home}/setup.json"))!;
        void Enter(string stage)
        {
            (journal["verb"], journal["stage"]) = ("restore", stage);
            File.WriteAllText($"{site.Home}/setup.json", journal.ToJsonString());
        }

        Enter("Replaying");
        await site.ExpectAsync(4, "unknown: no member answers", "status");
        Enter("Founding");
        await site.ExpectAsync(4, "unknown: \"pgraft restore\" has not finished", "status");
        Enter("Done");
        await site.ExpectAsync(4, "unknown: no member answers", "status");
    }

    // A frozen postmaster takes a connection and never answers, which costs as much as a lost host.
    [Fact]
    [Trait("Category", "long")]
    public async Task Without_a_majority_the_check_does_not_wait_for_each_lost_host_in_turn()
    {
        var (first, invitation) = await NewClusterAsync();
        Site[] lost = [await JoinAsync(invitation), await JoinAsync(invitation)];
        await first.AwaitHealthyAsync();
        int[] postmasters = [.. lost.Select(site => int.Parse(site.Pid, null))];
        foreach (int pid in postmasters.Concat(postmasters.Select(ServerProcesses.WorkerOf)))
        {
            ServerProcesses.Freeze(pid);
        }

        try
        {
            await first.AwaitAsync(4, "No majority answers", "status");
            var watch = Stopwatch.StartNew();

            await first.ExpectAsync(4, "node 3: unknown: server: it was not checked", "check");

            TestContext.Current.SendDiagnosticMessage($"the check took {watch.Elapsed}");

            // In turn, the timeouts alone would add up to 27 s.
            Assert.InRange(watch.Elapsed.TotalSeconds, 0, 12);
        }
        finally
        {
            Array.ForEach(lost, site => ServerProcesses.KillBelow(site.Root));
        }
    }
}

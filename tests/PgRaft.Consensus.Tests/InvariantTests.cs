// Each invariant's check fires when it is broken, and not before.
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Loop;
using Xunit;

namespace PgRaft.Consensus.Tests;

public sealed class InvariantTests
{
    // Every test that stops a node looks.
    [Fact]
    public async Task A_node_that_found_one_broken_fails_its_test()
    {
        await using var cluster = new TestCluster();
        var node = cluster.Add(1);
        await node.StartAsync(TestCluster.Limit);
        node.Node.Parts.Life.Fail(new InvariantViolatedException("any"));
        var failure = await Assert.ThrowsAnyAsync<Xunit.Sdk.XunitException>(node.StopAsync);
        Assert.Contains("broken invariant: any", failure.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Election_safety_allows_one_leader_a_term()
    {
        Invariants.ElectionSafety(1, 5, 0);
        Invariants.ElectionSafety(1, 5, 1);
        Breaks("election safety", () => Invariants.ElectionSafety(1, 5, 2));
    }

    [Fact]
    public void Who_wins_a_term_that_another_leads_does_not_lead_it()
    {
        var node = new DrivenState();
        node.Post(new LeaderHeard(5, 2, 0));
        Breaks("election safety", () => node.Lead(5));
        Assert.Null(node.View.LeaderTerm);
    }

    [Fact]
    public void A_leader_takes_no_entries_from_others_in_its_term()
    {
        Invariants.LeaderAppendOnly(0, 5);
        Invariants.LeaderAppendOnly(4, 5);
        Breaks("leader append-only", () => Invariants.LeaderAppendOnly(5, 5));
        Breaks("leader append-only", () => Invariants.LeaderAppendOnly(6, 5));
    }

    [Fact]
    public void Terms_never_decrease_with_the_index()
    {
        Invariants.TermsInOrder(7, 5, 5);
        Breaks("log matching", () => Invariants.TermsInOrder(7, 4, 5));
    }

    [Fact]
    public void An_accepted_append_matches_what_is_before_it()
    {
        Invariants.LogMatching(7, 5, 5);
        Invariants.LogMatching(7, 5, -1);
        Breaks("log matching", () => Invariants.LogMatching(7, 5, 4));
        Breaks("log matching", () => Invariants.LogMatching(7, 5, 0));
    }

    [Fact]
    public void A_committed_entry_is_in_every_later_leaders_log()
    {
        Invariants.LeaderCompleteness(7, 5, 5);
        Invariants.LeaderCompleteness(7, -1, 5);
        Breaks("leader completeness", () => Invariants.LeaderCompleteness(7, 5, 6));
    }

    [Fact]
    public void Entries_are_applied_in_order_and_only_when_committed()
    {
        Invariants.StateMachineSafety(6, 7, 7);
        Breaks("state machine safety", () => Invariants.StateMachineSafety(6, 8, 9));
        Breaks("state machine safety", () => Invariants.StateMachineSafety(6, 6, 9));
        Breaks("state machine safety", () => Invariants.StateMachineSafety(6, 7, 6));
    }

    [Fact]
    public void The_commit_index_never_goes_back()
    {
        Invariants.CommitMonotonic(6, 6);
        Breaks("commit monotonic", () => Invariants.CommitMonotonic(6, 5));
    }

    [Fact]
    public void One_vote_a_term_and_terms_never_go_back()
    {
        Invariants.OneVotePerTerm(5, 1, 5, 1);
        Invariants.OneVotePerTerm(5, 0, 5, 1);
        Invariants.OneVotePerTerm(5, 1, 6, 2);
        Breaks("one vote per term", () => Invariants.OneVotePerTerm(5, 1, 5, 2));
        Breaks("one vote per term", () => Invariants.OneVotePerTerm(5, 1, 5, 0));
        Breaks("one vote per term", () => Invariants.OneVotePerTerm(5, 0, 4, 0));
    }

    [Fact]
    public void Only_what_is_on_disk_counts()
    {
        Invariants.DurabilityBeforeAcknowledgement(6, 6);
        Breaks(
            "durability before acknowledgement",
            () => Invariants.DurabilityBeforeAcknowledgement(7, 6));
    }

    [Fact]
    public void Who_holds_the_lease_gives_no_vote()
    {
        Invariants.LeaseExclusivity(true, false, 5);
        Invariants.LeaseExclusivity(false, true, 5);
        Breaks("lease exclusivity", () => Invariants.LeaseExclusivity(true, true, 5));
    }

    [Fact]
    public void Nobody_is_let_through_while_there_is_a_lease()
    {
        Invariants.LeaseBeforeConsent(5, 5, 0);
        Breaks("lease before consent", () => Invariants.LeaseBeforeConsent(5, 5, 1));
        Breaks("lease before consent", () => Invariants.LeaseBeforeConsent(5, 4, 0));
    }

    private static void Breaks(string name, Action check)
    {
        var broken = Assert.Throws<InvariantViolatedException>(check);
        Assert.StartsWith($"broken invariant: {name}: ", broken.Message, StringComparison.Ordinal);
    }
}

// The lease: from which acknowledgement it counts, for how long, and when there is none.
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Replication;
using Xunit;
using static PgRaft.Consensus.Tests.Loop.DrivenState;

namespace PgRaft.Consensus.Tests.Loop;

public sealed class LeaderLeaseTests
{
    private readonly DrivenState _node = new();

    [Theory]
    [InlineData(new long[] { 0, 0 }, 0)] // of three, nobody has answered
    [InlineData(new long[] { 5, 0 }, 5)] // of three, one has: with the leader a majority
    [InlineData(new long[] { 5, 7 }, 7)]
    [InlineData(new long[] { 9, 0, 0, 0 }, 0)] // of five, one is not enough
    [InlineData(new long[] { 9, 4, 0, 0 }, 4)] // of five, the older of the two that make it
    [InlineData(new long[] { 9, 4, 8, 2 }, 8)]
    [InlineData(new long[] { 3 }, 3)] // of two, both are needed
    [InlineData(new long[] { 6, 3, 0 }, 3)] // of four, three are needed
    public void Counts_from_when_a_majority_was_last_complete(
        long[] acknowledgedSeconds, long sinceSeconds)
    {
        var node = new DrivenState(acknowledgedSeconds.Length + 1);
        node.Lead(7);
        foreach (var (link, at) in node.Links.Zip(acknowledgedSeconds).Where(p => p.Second > 0))
        {
            node.Answer(link, 7, at * Second);
        }

        long expected = sinceSeconds == 0 ? 0 : (sinceSeconds * Second) + (800 * Ms);
        Assert.Equal(expected, node.View.LeaseDeadlineNs);
    }

    [Fact]
    public void A_sole_voter_has_an_unlimited_lease()
    {
        var node = new DrivenState(members: 1);
        node.Lead(1);
        Assert.Equal(LeaderLease.Unlimited, node.View.LeaseDeadlineNs);
    }

    [Fact]
    public void Acknowledgements_of_another_term_do_not_count()
    {
        _node.Lead(3);
        _node.Answer(_node.Links[0], 3, _node.Now);
        _node.Lead(4);

        Assert.False(_node.Answer(_node.Links[1], 3, _node.Now));
        Assert.Equal(0, _node.View.LeaseDeadlineNs);
    }

    [Fact]
    public void A_lease_that_was_given_up_is_never_renewed_in_its_term()
    {
        _node.Lead(5);
        _node.Answer(_node.Links[0], 5, 5 * Second);
        _node.Post(new LeaseCeded(5));
        Assert.Equal((0, 5), (_node.View.LeaseDeadlineNs, _node.View.CededTerm));
        _node.Answer(_node.Links[0], 5, 6 * Second);
        _node.Lead(5);
        _node.Answer(_node.Links[0], 5, 7 * Second);
        Assert.Equal(0, _node.View.LeaseDeadlineNs);
        _node.Lead(6);
        _node.Answer(_node.Links[0], 6, 8 * Second);
        _node.Post(new LeaseCeded(5));
        Assert.NotEqual(0, _node.View.LeaseDeadlineNs);
    }

    [Fact]
    public void Nothing_renews_a_lease_that_ended()
    {
        _node.Lead(1);
        _node.Answer(_node.Links[0], 1, 5 * Second);
        _node.Post(new NodeEnded());
        _node.Answer(_node.Links[0], 1, 6 * Second);
        Assert.Equal(0, _node.View.LeaseDeadlineNs);
        _node.Lead(2);
        _node.Answer(_node.Links[0], 2, 7 * Second);
        Assert.Equal(0, _node.View.LeaseDeadlineNs);
    }

    [Theory]
    [InlineData(500, 400)]
    [InlineData(5000, 800)]
    public void The_shortest_election_timeout_counts_also_after_a_move(int theirsMs, int leaseMs)
    {
        _node.Lead(1);
        _node.Answer(_node.Links[0], 1, _node.Now, theirsMs);
        Assert.Equal(_node.Now + (leaseMs * Ms), _node.View.LeaseDeadlineNs);

        _node.Links[0] = new FakeLink(2);
        _node.SetMembers();
        Assert.Equal(_node.Now + (leaseMs * Ms), _node.View.LeaseDeadlineNs);
    }

    [Fact]
    public void A_member_that_is_added_again_has_promised_nothing()
    {
        _node.Lead(1);
        _node.Answer(_node.Links[0], 1, _node.Now);

        _node.Links[0] = new FakeLink(2);
        _node.SetMembers(joiningId: 2);
        _node.SetMembers();

        Assert.Equal(0, _node.View.LeaseDeadlineNs);
    }
}

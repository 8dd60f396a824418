// What a node can tell of the majority, and of the members that are alive.
// Threading: none. Failure: asserts.
using PgRaft.Consensus.Loop;
using Xunit;
using static PgRaft.Consensus.Tests.Loop.DrivenState;

namespace PgRaft.Consensus.Tests.Loop;

public sealed class QuorumTests
{
    private readonly DrivenState _node = new();

    [Theory]
    [InlineData(3, 2, true)] // of three, two do not answer: with this node one is left
    [InlineData(3, 1, false)] // one may still answer
    [InlineData(5, 2, false)]
    [InlineData(5, 3, true)]
    [InlineData(4, 2, true)] // two of four are no majority
    [InlineData(1, 0, false)]
    public void A_majority_is_missing_when_too_many_were_asked_in_vain(
        int members, int unreachable, bool isLost)
    {
        var node = new DrivenState(members);
        Assert.Equal(isLost, AskInVain(node, unreachable) > node.Now);
        Assert.Equal([1], node.View.Live!.NodeIds);
    }

    [Fact]
    public void What_was_lost_is_forgotten_with_a_leader_and_with_time()
    {
        Assert.Equal((0, null), (_node.View.NoQuorumDeadlineNs, _node.View.Live));
        Assert.Equal(_node.Now + (4 * Second), AskInVain(_node, 2));
        _node.Post(new LeaderHeard(1, 2, 0));
        Assert.Equal((0, null), (_node.View.NoQuorumDeadlineNs, _node.View.Live));
        Assert.Equal(0, AskInVain(_node, 2));
        _node.Now += Second;
        Assert.NotEqual(0, AskInVain(_node, 2));
        _node.Lead(2);
        _node.Answer(_node.Links[0], 2, _node.Now);
        Assert.Equal((0, 2), (_node.View.NoQuorumDeadlineNs, _node.View.Live?.NodeIds.Length));
    }

    // Not how many they are: one may come for another.
    [Fact]
    public void The_live_members_are_what_they_are_since_they_were_others()
    {
        _node.Lead(1);
        long first = _node.Now += Ms;
        _node.Answer(_node.Links[0], 1, _node.Now);
        _node.Answer(_node.Links[0], 1, _node.Now += Ms);
        Assert.Equal(first, _node.View.Live!.SinceNs);
        _node.Answer(_node.Links[1], 1, _node.Now += 2 * Second);
        Assert.Equal([1, 3], _node.View.Live.NodeIds);
        Assert.Equal(_node.Now, _node.View.Live.SinceNs);
    }

    [Fact]
    public void A_failure_counts_until_the_next_answer_and_for_a_while()
    {
        Assert.NotEqual(0, AskInVain(_node, 2));
        _node.Links[1].AnsweredAt = _node.Now += Ms;
        Assert.Equal(0, AskInVain(_node, 1));
        _node.Now += Ms;
        Assert.NotEqual(0, AskInVain(_node, 2));
        _node.Now += 2 * Second;
        Assert.Equal(0, AskInVain(_node, 1));
    }

    // Until when the majority then counts as missing.
    private static long AskInVain(DrivenState node, int members)
    {
        Array.ForEach(node.Links[..members], link => link.FailedAt = node.Now);
        node.Post(new VoteRequestEnded(1));
        return node.View.NoQuorumDeadlineNs;
    }
}

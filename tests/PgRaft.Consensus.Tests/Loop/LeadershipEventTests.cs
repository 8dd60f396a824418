// Who leads after late and repeated events, and what holds of the view in any order of them.
// Threading: none. Failure: asserts.
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Replication;
using Xunit;
using static PgRaft.Consensus.Tests.Loop.DrivenState;

namespace PgRaft.Consensus.Tests.Loop;

public sealed class LeadershipEventTests
{
    private readonly DrivenState _node = new();

    [Fact]
    public void A_leader_is_known_for_an_election_timeout_and_only_in_its_term()
    {
        _node.Post(new LeaderHeard(5, 2, 0));

        Assert.Equal(2, _node.View.LeaderAt(5, _node.Now + Second - 1));
        Assert.Equal(0, _node.View.LeaderAt(5, _node.Now + Second));
        Assert.Equal(0, _node.View.LeaderAt(6, _node.Now));
    }

    [Fact]
    public void A_new_leader_is_announced_at_once_and_its_heartbeats_after_the_answer()
    {
        _node.Post(new LeaderHeard(5, 2, 0));
        Assert.Equal(Announcement.Now, _node.Todo.Announcement);

        _node.Post(new LeaderHeard(5, 2, 0));
        Assert.Equal(Announcement.AfterAnswer, _node.Todo.Announcement);
    }

    [Fact]
    public void Events_of_an_earlier_term_change_nothing()
    {
        var won = _node.Win(4);
        _node.Post(new LeaderHeard(5, 2, 0));
        _node.Post(new ConsentReceived(5));
        var before = _node.View;

        _node.Post(new LeaderHeard(3, 3, 0));
        _node.Post(new ConsentReceived(3));
        _node.Post(new CandidacyChanged(4, IsCandidate: true));
        _node.Post(new VoteRequestEnded(4));
        _node.Post(new LeadershipBegan(won));

        Assert.Same(before, _node.View);
    }

    [Fact]
    public void A_node_that_has_stepped_down_does_not_begin_to_lead()
    {
        var won = _node.Win(4);
        _node.Post(new SteppedDown());

        Assert.False(_node.Post(new LeadershipBegan(won)));
        Assert.Null(_node.View.LeaderTerm);
    }

    [Fact]
    public void The_end_of_an_earlier_leadership_leaves_the_present_one_its_lease()
    {
        _node.Lead(4);
        var earlier = _node.View.LeaderTerm!;
        _node.Lead(5);
        _node.Answer(_node.Links[0], 5, _node.Now);

        _node.Post(new LeadershipEnded(earlier));

        Assert.True(_node.View.LeaseDeadlineNs > _node.Now);
    }

    [Fact]
    public void In_any_order_of_events_a_lease_rests_on_an_answer_in_the_term_that_is_led()
    {
        const int Kinds = 9;
        const int Length = 5;
        int leases = 0;
        for (int order = 0; order < Math.Pow(Kinds, Length); order++)
        {
            var story = new Story();
            for (int step = 0, rest = order; step < Length; step++, rest /= Kinds)
            {
                story.Happen(rest % Kinds);
                if (story.Lease != story.ExpectedLease)
                {
                    Assert.Fail($"Order {order}, step {step}: a lease until {story.Lease}.");
                }

                leases += story.Lease > 0 ? 1 : 0;
            }
        }

        Assert.NotEqual(0, leases);
    }

    // A node that has won a term, and beside it what its lease must be.
    private sealed class Story
    {
        private readonly DrivenState _node = new();
        private LeaderTerm _won;
        private long _answeredAt;
        private bool _leads;
        private bool _isOver;
        private bool _isStopped;

        public Story() => _won = _node.Win(2);

        public long Lease => _node.View.LeaseDeadlineNs;

        public long ExpectedLease =>
            _leads && !_isOver && !_isStopped && _answeredAt > 0 ? _answeredAt + (800 * Ms) : 0;

        public void Happen(int kind)
        {
            _node.Now += 100 * Ms;
            switch (kind)
            {
                case 0:
                    _won = _node.Win(_won.Term + 1);
                    (_answeredAt, _leads, _isOver) = (0, false, false);
                    break;
                case 1:
                    _node.Post(new LeadershipBegan(_won));
                    _leads = true;
                    break;
                case 2:
                    _answeredAt = _node.Now - Ms;
                    _node.Answer(_node.Links[0], _won.Term, _answeredAt);
                    break;
                case 3:
                    _node.Answer(_node.Links[1], _won.Term - 1, _node.Now);
                    break;
                case 4:
                    _node.Post(new LeaseCeded(_won.Term));
                    _isOver = true;
                    break;
                case 5:
                    _node.Post(new LeadershipEnded(_won));
                    _leads = false;
                    break;
                case 6:
                    _node.Post(new SteppedDown());
                    _isOver = true;
                    break;
                case 7:
                    _node.Post(new LeaseCeded(_won.Term - 1));
                    break;
                default:
                    _node.Post(new NodeEnded());
                    _isStopped = true;
                    break;
            }
        }
    }
}

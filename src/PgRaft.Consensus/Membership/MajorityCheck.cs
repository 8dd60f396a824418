// Which members must answer before a change of members is proposed. It takes effect before it is
// committed, and where the members that must commit it cannot, no later change can repair that: it
// would have to be committed, too.
//
// Threading: any thread; the members do not change meanwhile. Failure: PgraftException; nothing has
// changed then.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Node;
using PgRaft.Core;

namespace PgRaft.Consensus.Membership;

/// <summary>Asks whether the members can commit a change.</summary>
internal sealed class MajorityCheck(
    NodeOptions options, EngineLog log, ConfigurationHistory configurations,
    OtherMembers others, ConsensusLoop loop, Reads reads, LeaderClient leader,
    CancellationToken stopping)
{
    /// <summary>Throws unless this leader still has a majority. One that has lost it may not know
    /// that yet: it has nothing to promise, and nothing of a change may be left behind.</summary>
    public async Task RequireAsync(string what, CancellationToken token)
    {
        try
        {
            await reads.LeaderIndexAsync(token).ConfigureAwait(false);
        }
        catch (OperationCanceledException e)
        {
            throw new PgraftException(
                StatusCode.TimedOut, $"{what} failed: no majority of the members answered",
                "Nothing was changed.",
                "Check that a majority of the members is up and connected.", e);
        }
    }

    /// <summary>Throws unless a majority remains without a member. A removal is committed by the
    /// remaining members: if most of them do not answer, or lack what comes before it, the cluster
    /// would stand still until that has changed.</summary>
    public async Task RequireWithoutAsync(
        int nodeId, LeaderTerm leaderTerm, CancellationToken token)
    {
        int remaining = configurations.Latest.Configuration.Without(nodeId).Count;
        var poll = await AskWithoutAsync(
            $"removing node {nodeId}", nodeId, remaining, leaderTerm, token).ConfigureAwait(false);
        if (!poll.Has(remaining))
        {
            throw NoMajorityWithout(nodeId, remaining, poll);
        }
    }

    /// <summary>Asks the members but one, until most of a number of voters are complete, for an
    /// election timeout at most. That one has answered lately says nothing if it has just died.
    /// </summary>
    public async Task<Poll> AskWithoutAsync(
        string what, int nodeId, int voters, LeaderTerm leaderTerm, CancellationToken token)
    {
        var asked = configurations.Latest.Configuration.Addresses
            .Where(a => a.NodeId != nodeId && a.NodeId != options.Self.NodeId)
            .ToDictionary(a => a.NodeId, a => others.Find(a.NodeId)?.Contact);

        // A member that takes heartbeats only, because it waits for a snapshot, commits nothing.
        long commitIndex = log.CommitIndex;
        var poll = new Poll(
            asked, nodeId == options.Self.NodeId ? 0 : 1, options.Clock.GetTimestamp(),
            id => loop.ProgressOf(id, leaderTerm.Term).MatchIndex >= commitIndex);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(
            stopping, leaderTerm.Ended, token);
        either.CancelAfter(options.ElectionTimeout);

        // The limit as a task: nothing waits for a time to pass.
        var over = Task.Delay(Timeout.InfiniteTimeSpan, either.Token);
        for (var news = poll.News(over); !poll.Has(voters) && !over.IsCompleted;
            news = poll.News(over))
        {
            loop.Post(new HeartbeatRequested());
            await news.ConfigureAwait(false);
        }

        if (stopping.IsCancellationRequested)
        {
            throw new PgraftException(StatusCode.Stopping, "the node is stopping");
        }

        return leaderTerm.Ended.IsCancellationRequested ? throw leader.NotLeader()
            : !poll.Has(voters) && token.IsCancellationRequested ? throw CutShort(what)
            : poll;
    }

    /// <summary>The error for a change that was given up before it began.</summary>
    public static PgraftException CutShort(string what) => new(
        StatusCode.NotDone, $"{what} failed",
        "It timed out or was cancelled before anything was changed.", "Run it again.");

    private static PgraftException NoMajorityWithout(int nodeId, int remaining, Poll poll) => new(
        StatusCode.WrongState,
        $"removing node {nodeId} would leave the cluster without a majority",
        $"Of the {remaining} members that would remain, {poll.Result}.",
        poll.Behind.Length == 0
            ? "Bring the others back, or remove those that do not answer first."
            : "Wait until those have caught up (see pgraft.replication), or remove them first.");

    /// <summary>What has come of a question to some of the members.</summary>
    /// <param name="others">The members to ask; null = a member that is not connected.</param>
    /// <param name="self">1 if this node is one of those that count.</param>
    /// <param name="asked">Timestamp after which an answer counts.</param>
    /// <param name="hasCommitted">Whether a member has what was committed then.</param>
    internal sealed class Poll(
        IReadOnlyDictionary<int, PeerContact?> others, int self, long asked,
        Func<int, bool> hasCommitted)
    {
        /// <summary>Those that answer, but lack what was committed.</summary>
        public int[] Behind =>
            [.. others.Where(o => Answers(o.Value) && !IsComplete(o)).Select(o => o.Key)];

        /// <summary>As a part of a sentence.</summary>
        public string Result
        {
            get
            {
                int answering = self + others.Values.Count(Answers);
                string answer = answering == 1 ? "1 answers" : $"{answering} answer";
                var behind = Behind;
                return behind.Length == 0
                    ? answer
                    : $"{answer}; committed entries are missing on node "
                        + string.Join(", node ", behind);
            }
        }

        /// <summary>Whether more than half of a number of voters are complete.</summary>
        public bool Has(int voters) => self + others.Count(IsComplete) > voters / 2;

        /// <summary>Ends when there may be another result; to be taken before looking.</summary>
        public Task<Task> News(Task over) => Task.WhenAny(
            [over, .. others.Where(o => !IsComplete(o)).Select(o => o.Value).OfType<PeerContact>()
                .Select(c => c.NextMatch())]);

        private bool Answers(PeerContact? contact) => contact?.LastAnswer > asked;

        private bool IsComplete(KeyValuePair<int, PeerContact?> member) =>
            Answers(member.Value) && hasCommitted(member.Key);
    }
}

// Writes on the leader: a command is appended to the log, sent to the members at once, and answered
// when it has been applied here.
//
// Why it is hard: what has entered the log may be committed at any later time, whatever becomes of
// this node and of the caller's timeout. So there are three outcomes: done, not done, unknown.
// Threading: any thread; the caller's may be the one that serves all clients, and never waits for a
// disk. Failure: PgraftException as IRaftNode says.
using System.Diagnostics;
using System.Runtime.CompilerServices;
using PgRaft.Consensus.Apply;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Metrics;
using PgRaft.Core;
using PgRaft.Core.Commands;

namespace PgRaft.Consensus.Node;

/// <summary>Proposes commands.</summary>
internal sealed class Proposals(
    EngineLog log, ConsensusLoop loop, MemberVersions versions,
    StateMachine stateMachine, NodeMeters meters, LeaderClient leader)
{
    // Ends when proposals that found the term closed should look again.
    private TaskCompletionSource _reopened = NewSignal();

    /// <summary>As <see cref="IRaftNode.ProposeAsync"/>.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Proposal> ProposeAsync(
        ReadOnlyMemory<byte> command, long expectedTerm, CancellationToken token)
    {
        long began = Stopwatch.GetTimestamp();
        try
        {
            var leaderTerm = loop.View.LeaderTerm ?? throw leader.NotLeader();
            if (expectedTerm != 0 && expectedTerm < leaderTerm.Term)
            {
                var past = OutcomeOfPastTerm(command.Span, leaderTerm.Term);
                Count(past.Result.Status);
                return past;
            }

            RequireTerm(expectedTerm, leaderTerm.Term);
            RequireTime(token);
            RequireReadableByAll(command.Span);

            // A copy for later: the caller may reuse its memory once this method has returned.
            var pending = log.TryPropose(leaderTerm.Term, command.Span)
                ?? await AppendLaterAsync(leaderTerm, command.ToArray(), token)
                    .ConfigureAwait(false);
            loop.Post(new EntriesAppended());
            using var registration = pending.GiveUpWith(token);
            var proposal = await pending.Outcome.ConfigureAwait(false);
            if (proposal.Result.Status == StatusCode.Ok)
            {
                meters.Proposal.RecordSince(began);
            }

            Count(proposal.Result.Status);
            return proposal;
        }
        catch (PgraftException e)
        {
            Count(e.Code);
            throw;
        }
    }

    /// <summary>Leadership is being handed over: new proposals wait.</summary>
    public void Close(long term) => log.CloseTerm(term, closed: true);

    /// <summary>It was not: they go on.</summary>
    public void Reopen(long term)
    {
        log.CloseTerm(term, closed: false);
        WakeWaiting();
    }

    /// <summary>Proposals that wait for the term to be open again find out who leads.</summary>
    public void WakeWaiting() => Interlocked.Exchange(ref _reopened, NewSignal()).TrySetResult();

    private void Count(StatusCode code) => (code switch
    {
        StatusCode.Ok => meters.ProposalsApplied,
        StatusCode.OutcomeUnknown => meters.ProposalsUnknown,
        _ => meters.ProposalsRefused,
    }).Increment();

    private static void RequireTerm(long expectedTerm, long term)
    {
        if (expectedTerm > term)
        {
            throw new PgraftException(
                StatusCode.NotDone, $"term {expectedTerm} is not the current term",
                $"The current term is {term}.");
        }
    }

    private static void RequireTime(CancellationToken token)
    {
        if (token.IsCancellationRequested)
        {
            throw new PgraftException(StatusCode.NotDone, "time ran out before the write was sent");
        }
    }

    // While a term is being written the log is busy; while leadership is handed over its term is
    // closed, and the proposal waits until it is open again or another member leads.
    private async ValueTask<PendingProposal> AppendLaterAsync(
        LeaderTerm leaderTerm, byte[] command, CancellationToken token)
    {
        while (true)
        {
            var reopened = Volatile.Read(ref _reopened);
            if (loop.View.LeaderTerm != leaderTerm || log.Term != leaderTerm.Term)
            {
                throw leader.NotLeader();
            }

            RequireReadableByAll(command);
            if (await log.ProposeWhenFreeAsync(leaderTerm.Term, command, token)
                .ConfigureAwait(false) is { } pending)
            {
                return pending;
            }

            await WaitAsync(reopened.Task, token).ConfigureAwait(false);
        }
    }

    private static async ValueTask WaitAsync(Task reopened, CancellationToken token)
    {
        try
        {
            await reopened.WaitAsync(token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            throw new PgraftException(
                StatusCode.NotDone, "the write was not done: leadership was being transferred",
                "It waited until its time ran out.", "Run it again.");
        }
    }

    // A member that reads less may have come since the command was made.
    private void RequireReadableByAll(ReadOnlySpan<byte> command)
    {
        int version = Command.VersionOf(command);
        if (version > versions.Written)
        {
            throw new PgraftException(
                StatusCode.NotDone,
                $"the write has data version {version}, which not every member reads",
                $"The newest that all of them read is {versions.Written}.");
        }

        versions.Holds(version);
    }

    // A leader serves when an entry of its own term has been applied, and with it everything of
    // earlier terms that will ever be (Ongaro 2014 §3.6.2): what has no result by then never will.
    private Proposal OutcomeOfPastTerm(ReadOnlySpan<byte> command, long term)
    {
        var result = new ApplyResult
        {
            Status = StatusCode.NotDone,
            Revision = stateMachine.Kv.Revision,
        };
        if (Command.TryDecode(command, out var decoded) == CommandDecodeStatus.Ok
            && stateMachine.TryFindResult(decoded.Id, out var first))
        {
            result = first;
        }

        return new Proposal(result.Index, term, result);
    }

    private static TaskCompletionSource NewSignal() =>
        new(TaskCreationOptions.RunContinuationsAsynchronously);
}

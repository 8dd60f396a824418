// The real DatabaseLeader, just elected, with a test that says what each member reports and when.
// Threading: one test, beside the leader's own loop.
using Microsoft.Extensions.Logging.Abstractions;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Commands;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Tests.Fakes;

namespace PgRaft.Server.Tests.Database;

internal sealed class ScriptedLeader : IAsyncDisposable
{
    public static readonly Timeline First = new(1, -1, 0);

    /// <summary>Node 1 is the primary, and no member counts as silent while a test runs.</summary>
    public static readonly FailoverState Running = new()
    {
        SystemId = FakeServers.SystemId,
        Epoch = 1,
        Phase = EpochPhase.Running,
        Primary = 1,
        History = new TimelineHistory(First),
        Quorums = [new SyncQuorum(1, 1, 2, 3)],
        FailoverAfterMs = 600_000,
    };

    public ScriptedLeader(FailoverState? state, int members = 3)
    {
        Node.Members =
        [
            .. Enumerable.Range(1, members).Select(
                id => new MemberView(new MemberAddress(id, "127.0.0.1", 7000 + id), true, true)),
        ];
        Node.StateMachine.Apply(
            1, Node.Status.Term, state is null ? [] : CommandEncoder.Failover(state, Version));
        Leader = new DatabaseLeader(Node, Node.StateMachine, NullLogger.Instance);
    }

    public FakeNode Node { get; } = new(new StateMachine());

    public DatabaseLeader Leader { get; }

    public DatabaseOperator Operator => new(Leader, "a test");

    public FailoverState State => Node.StateMachine.Failover!;

    private int Version => Node.DataVersion;

    /// <summary>The report of a healthy standby that knows the present state.</summary>
    public DatabaseReport Standby(int id) => new()
    {
        NodeId = id,
        SystemId = FakeServers.SystemId,
        Revision = Node.StateMachine.Failover?.Revision ?? 0,
        Epoch = Node.StateMachine.Failover is { } state
            ? state.Epoch - (state.Phase == EpochPhase.Vacant ? 1 : 0)
            : 0,
        Role = ServerRole.Standby,
        Timeline = First,
        EndLsn = 100,
        Priority = 1,
    };

    /// <summary>That of a standby that has left the last epoch.</summary>
    public DatabaseReport Promise(int id, ulong lsn) =>
        Standby(id) with
        {
            Epoch = State.Epoch,
            ReportedEpoch = State.Epoch,
            ReportedLsn = lsn,
            EndLsn = lsn,
        };

    /// <summary>That of a primary whose followers have all its WAL.</summary>
    public DatabaseReport Primary(int id, params int[] followers) => Standby(id) with
    {
        Epoch = Node.StateMachine.Failover?.Epoch ?? 0,
        ReportedEpoch = Node.StateMachine.Failover is { Phase: EpochPhase.Promoting } state
            ? state.Epoch
            : 0,
        Role = ServerRole.Primary,
        History = [First],
        InForce = QuorumText.Of(Node.StateMachine.Failover?.Quorums[^1]),
        Standbys = [.. followers.Select(f => new FollowingServer(f, 100, true))],
    };

    /// <summary>Returns the last answer, once the leader has decided on each report.</summary>
    public async Task<DatabaseAnswer> HearAsync(params DatabaseReport[] reports)
    {
        var answer = new DatabaseAnswer();
        foreach (var report in reports)
        {
            answer = await Leader.AnswerAsync(report, CancellationToken.None);
            await Leader.DecideAsync(Node.Status.Term);
        }

        return answer;
    }

    public ValueTask DisposeAsync() => Leader.DisposeAsync();
}

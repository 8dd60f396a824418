// A replicator with a clock of its own, driven as ConsensusLoop drives it: one step at a time,
// and a tick when the timer goes off that it has asked for.
// Threading: one test. Failure: none.
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Replication;

namespace PgRaft.Consensus.Tests.Replicators;

/// <summary>The leader of a term.</summary>
/// <param name="log">Its log.</param>
/// <param name="heartbeatMs">Longest silence; an election timeout is ten times as long.</param>
internal sealed class DrivenReplicator(FakeLog log, int heartbeatMs)
{
    public const int SelfId = 1;

    /// <summary>When everything begins. 0 would mean "never".</summary>
    public const long Beginning = 1_000_000;

    private Configuration _voters = Configuration.Empty;
    private int _joiningId;
    private long _wakeAt;
    private Replicator? _replicator;

    /// <summary>Times in ms.</summary>
    public ReplicationSettings Settings { get; } = new(1, heartbeatMs, 10 * heartbeatMs);

    /// <summary>The time.</summary>
    public long Now { get; set; } = Beginning;

    /// <summary>When the timer goes off; 0 = it is not armed.</summary>
    public long WakeAt => Instructions.Earlier(_wakeAt, _replicator?.BatchDueAt ?? 0);

    /// <summary>What the last step asks for.</summary>
    public Instructions Todo { get; } = new();

    public Replicator Replicator =>
        _replicator ?? throw new InvalidOperationException("Nobody leads yet.");

    public static Configuration Members(IEnumerable<int> nodeIds) => Configuration.Found(
        1, nodeIds.Select(id => new MemberAddress(id, "127.0.0.1", id)));

    /// <summary>The log ends with the first entry of the term.</summary>
    public void Lead(long term)
    {
        _replicator = new Replicator(term, SelfId, log, Settings);
        SetMembers(_voters, _joiningId);
    }

    public void SetMembers(Configuration voters, int joiningId)
    {
        (_voters, _joiningId) = (voters, joiningId);
        if (_replicator is not null)
        {
            Step((replicator, now, todo) =>
            {
                replicator.SetMembers(voters, joiningId, now, todo);
                replicator.Tick(now, todo);
            });
        }
    }

    /// <summary>The timer goes off.</summary>
    public void Tick()
    {
        Now = Math.Max(Now, WakeAt);
        _wakeAt = 0;
        Step(static (replicator, now, todo) => replicator.Tick(now, todo));
    }

    public void Step(Action<Replicator, long, Instructions> step)
    {
        Todo.Clear();
        step(Replicator, Now, Todo);
        _wakeAt = Instructions.Earlier(_wakeAt, Todo.WakeAt);
    }
}

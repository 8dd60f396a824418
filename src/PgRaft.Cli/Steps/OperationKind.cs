// What one kind of operation declares about itself: a row of Commands/OperationTable.cs.
// Threading: immutable. Failure: none.
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Steps;

/// <summary>What an operation does to the cluster. The cluster's records store these numbers, so
/// they must not change.</summary>
[Flags]
internal enum Claims
{
    None = 0,

    /// <summary>It stops a standby that has a vote.</summary>
    Standby = 1,

    /// <summary>It has the leader change the primary.</summary>
    Primary = 2,

    /// <summary>It takes another node's vote away.</summary>
    Vote = 4,

    /// <summary>It sets a node up that the majority does not need.</summary>
    Newcomer = 8,
    Secrets = 16,
    Backups = 32,
    File = 64,

    /// <summary>This includes what later releases add.</summary>
    All = ~0,
}

/// <summary>How an operation depends on the cluster's records.</summary>
internal enum Recording
{
    /// <summary>It changes nothing without its reservation.</summary>
    Required,

    /// <summary>The same, in the cluster that a token leads to.</summary>
    ByToken,

    /// <summary>It also works without a majority.</summary>
    IfPossible,

    /// <summary>It reaches no majority before its end, so only the history has it.</summary>
    Afterwards,

    /// <summary>This host has no login that may change the cluster's records.</summary>
    Never,
}

/// <param name="Name">The words after "pgraft". The first is the verb in the journal.</param>
/// <param name="Reserves">What it does.</param>
/// <param name="Excludes">What no other operation may do meanwhile.</param>
internal sealed record OperationKind(
    string Name, Claims Reserves = Claims.None, Claims Excludes = Claims.None)
{
    public string Verb => Name.Split(' ')[0];

    /// <summary>Makes its steps from a journal. It is null if the operation keeps none, because the
    /// cluster or the host's files show how far it has come. Its command then gives the steps to
    /// the runner.</summary>
    public Func<Journal, SetupOptions, Output, Operation>? Steps { get; init; }

    public Recording Recording { get; init; }

    /// <summary>It only gives orders to the cluster, and so needs no lock on this host.</summary>
    public bool IsOrder { get; init; }

    /// <summary>Its checks end with Output.Confirm or Output.Proceed. Otherwise it counts as begun
    /// at once.</summary>
    public bool HasRehearsal { get; init; } = true;

    /// <summary>The leader or its parts write the events into the history.</summary>
    public bool HasOwnEvent { get; init; }

    /// <summary>It begins a generation, in which the old one's reservations mean nothing.</summary>
    public bool BeginsAgain { get; init; }

    /// <summary>The verbs whose unfinished work on this host does not keep it from
    /// running.</summary>
    public string[] Overrides { get; init; } = [];
}

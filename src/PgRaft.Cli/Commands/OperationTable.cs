// All operations: their steps, what each reserves in the cluster, and what it excludes there. Two
// wait for each other if either excludes something that the other reserves.
//
// "pgraft failover" and "pgraft before-stop" have no row, because nothing may delay them.
// Threading: constants. Failure: CommandException.
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal static class OperationTable
{
    // The cluster can spare a standby only while nothing else takes a vote or a server away.
    private const Claims Majority = Claims.Standby | Claims.Primary | Claims.Vote;

    // No other host can show these two while they run: they create the cluster, or the login to it.
    public static readonly OperationKind Founding = new(Init.Verb)
    {
        Steps = (journal, options, output) => new Init(journal, options, output),
        Recording = Recording.Afterwards,
    };

    public static readonly OperationKind Adoption = new(Adopt.Verb)
    {
        Steps = Adopt.Of,
        Recording = Recording.Afterwards,
    };

    public static readonly OperationKind Joining = new(Join.Verb, Claims.Newcomer)
    {
        Steps = (journal, options, output) => new Join(journal, options, output),
        Recording = Recording.ByToken,
        Overrides = [UpgradeOperation.Verb, .. Join.Replaced],
    };

    public static readonly OperationKind WitnessJoining = new("join --witness", Claims.Newcomer)
    {
        Recording = Recording.ByToken,
        HasRehearsal = false,
    };

    // A pooler never has the members' password, and a witness does not keep it. So the cluster
    // records neither this, nor a removal or a rotation on their hosts.
    public static readonly OperationKind PoolerJoining = new("join --pooler")
    {
        Recording = Recording.Never,
        HasRehearsal = false,
    };

    public static readonly OperationKind NewCopy = new(Reinit.Verb, Claims.Standby, Majority)
    {
        Steps = (journal, options, output) => new Reinit(journal, options, output),
        Overrides = [Move.Verb],
    };

    public static readonly OperationKind Moving =
        new(Move.Verb, Claims.Standby, Majority | Claims.Secrets)
        {
            Steps = (journal, options, output) => new Move(journal, options, output),
        };

    public static readonly OperationKind Leaving = new("remove --here", Claims.Standby, Majority)
    {
        Steps = (journal, options, output) => new Removal(journal, options, output),
    };

    public static readonly OperationKind ServiceLeaving =
        new("remove --here") { Recording = Recording.Never };

    public static readonly OperationKind NodeRemoval =
        new("remove", Claims.Vote) { IsOrder = true };

    public static readonly OperationKind PoolerRemoval = new("remove") { IsOrder = true };

    // The leader itself keeps switchovers and restarts apart.
    public static readonly OperationKind Switchover = new("switchover", Claims.Primary)
    {
        IsOrder = true,
        HasRehearsal = false,
        HasOwnEvent = true,
    };

    public static readonly OperationKind Restart =
        new("restart", Claims.Primary) { IsOrder = true };

    // Each host takes its own lock for its part, this one too.
    public static readonly OperationKind ChangeOfSite =
        new(SiteChange.Verb, Claims.All, Claims.All) { IsOrder = true };

    // Commands on several hosts may work on one rotation, and a lost node may have to be removed.
    public static readonly OperationKind Rotation =
        new(Rotate.Verb, Claims.Secrets, Claims.Standby | Claims.Newcomer | Claims.Backups);

    public static readonly OperationKind WitnessRotation =
        new(Rotate.Verb) { Recording = Recording.Never };

    // Its restart has a reservation of its own, so that a long first backup holds up no repair.
    public static readonly OperationKind BackupSetup =
        new("backup setup", Claims.Backups, Claims.Backups) { IsOrder = true };

    public static readonly OperationKind BackupEnd = BackupSetup with { Name = "backup end" };

    // Its restart and its backups have their own reservations. A run that changes nothing must not
    // fill the history.
    public static readonly OperationKind Applying = new("apply", Claims.File, Claims.File)
    {
        IsOrder = true,
        HasOwnEvent = true,
    };

    // It can take hours, so it holds nobody up. A lock on the primary's host keeps backups apart.
    // Those of the schedule are jobs, and would push all else out of the history.
    public static readonly OperationKind OneBackup = new("backup")
    {
        Recording = Recording.IfPossible,
        IsOrder = true,
        HasRehearsal = false,
    };

    public static readonly OperationKind Recovery = new(Promotion.Verb)
    {
        Steps = (journal, options, output) => new Promotion(journal, options, output),
        Recording = Recording.Afterwards,
        BeginsAgain = true,
        Overrides = [UpgradeOperation.Verb, Move.Verb],
    };

    public static readonly OperationKind Restoring = new(Restore.Verb, Claims.All, Claims.All)
    {
        Steps = (journal, options, output) => new Restore(journal, options, output),
        Recording = Recording.IfPossible,
        BeginsAgain = true,
        Overrides = [UpgradeOperation.Verb, Move.Verb],
    };

    public static readonly OperationKind Upgrade =
        new(UpgradeOperation.Verb, Claims.All, Claims.All)
        {
            Steps = UpgradeOperation.Continue,
            BeginsAgain = true,
        };

    public static readonly OperationKind UpgradeBack = Upgrade with
    {
        Name = "upgrade --back",
        Recording = Recording.IfPossible,
        Overrides = [Join.Verb, .. Join.Replaced],
    };

    // This is what an upgrade does on one host alone. The join that follows is recorded.
    public static readonly OperationKind UpgradeOfHost = new(UpgradeOperation.Verb)
    {
        Steps = UpgradeOperation.Continue,
        Recording = Recording.Never,
        Overrides = UpgradeBack.Overrides,
    };

    private static readonly OperationKind[] WithJournal =
        [Founding, Adoption, Joining, NewCopy, Moving, Leaving, Recovery, Restoring, Upgrade];

    public static readonly OperationKind Undoing = new("undo")
    {
        Recording = Recording.IfPossible,
        Overrides = [.. WithJournal.Select(kind => kind.Verb)],
    };

    /// <summary>Every operation begins with this, and disposes of the result at its end.</summary>
    /// <param name="kind">Its row.</param>
    /// <param name="server">This host's server, witness or pooler.</param>
    /// <param name="output">Shows what the operation waits for.</param>
    /// <param name="options">They say how long it waits for another operation.</param>
    public static Turn Begin(
        this OperationKind kind, LocalServer server, Output output, SetupOptions? options = null)
    {
        var turn = new Turn(kind, server, output, options?.StallLimit ?? TimeSpan.FromMinutes(2));
        try
        {
            turn.Take();
            return turn;
        }
        catch
        {
            turn.Dispose();
            throw;
        }
    }

    public static OperationKind KindOf(Journal journal) =>
        WithJournal.FirstOrDefault(kind => kind.Verb == journal.Progress.Verb)
        ?? throw new CommandException(
            ExitCode.Refused, $"this release does not know \"pgraft {journal.Progress.Verb}\"",
            "Use the release that has begun it.");

    /// <summary>Returns the operation whose progress is in the journal.</summary>
    public static Operation Of(Journal journal, SetupOptions options, Output output) =>
        KindOf(journal).Steps!(journal, options, output);
}

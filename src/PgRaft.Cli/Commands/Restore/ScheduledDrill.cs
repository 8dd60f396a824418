// The job that tests a restore when the plan says so. The standby that first gets the record
// "backup/test" runs the test, and renews that record meanwhile. It is no operation, so nothing
// waits for it: it gives way instead, and its host then leaves the test to others for an hour.
// Threading: one timer watches the host and one renews the record, so that a server which hangs
// cannot hide a disk that fills. Either ends the process. Failure: CommandException; the next run
// removes what a process that was killed has left.
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class ScheduledDrill(LocalServer server)
{
    private const string Record = "backup/test";

    // The holder gives way after half of this time without a renewal.
    private const long LeaseMs = 600_000;

    // On a small disk, a tenth would let the members call this standby nearly full.
    private const long LeastFreeBytes = 256L << 20;

    private static readonly TimeSpan WatchEvery = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RenewEvery = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan Rest = TimeSpan.FromHours(1);

    private readonly Output _output = new(isJson: false);
    private readonly Lock _recording = new();
    private readonly int? _postmaster = server.Postmaster;
    private readonly int? _nodeId = Journal.Read(server)?.Membership.Member.NodeId;

    // It is null while this process does not have the record.
    private long? _revision;
    private long _renewedMs = Environment.TickCount64;
    private volatile string? _clustersObstacle;

    private static long NowMs => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    private string Declined => $"{PgBackRest.DirectoryOf(server)}/verify.declined";

    /// <summary>The copy gets a fifth more for WAL and growth. A tenth of the disk stays free,
    /// where the alert PgraftDiskFull begins.</summary>
    public static string? WhyNoRoom(long copyBytes, long freeBytes, long diskBytes) =>
        copyBytes + (copyBytes / 5) + Math.Max(diskBytes / 10, LeastFreeBytes) is var needed
        && freeBytes < needed
            ? $"its disk has {TextTable.Size(freeBytes)} free, and needs {TextTable.Size(needed)}"
            : null;

    public static void RunOn(LocalServer server) => new ScheduledDrill(server).Run();

    private void Run()
    {
        Drill.RemoveLeftovers(server, _output);
        if ((DateTime.UtcNow - File.GetLastWriteTimeUtc(Declined)).Duration() < Rest
            || TryBegin() is not { } plan)
        {
            return;
        }

        try
        {
            Test(plan);
        }
        catch (CommandException e) when (e.Code == ExitCode.Refused)
        {
            End(e.Message);
        }
        catch (Exception e)
        {
            // The result is recorded. The rest keeps the test from repeating if that has failed.
            Files.WritePrivate(Declined, "");
            ServerLog.Write($"the test of a restore has failed: {e.Message}");
        }
        finally
        {
            End(obstacle: null);
        }
    }

    private static bool IsDue(Session local) =>
        BackupState.Read(local) is { IsWhole: true } state && state.AsOf >= state.VerifyDueAt;

    private BackupPlan? TryBegin()
    {
        using var local = HostLogin.Open(server);
        if (!IsDue(local) || Records.Of(local) is not { } records
            || !local.ReadMembers().Any(m => m.NodeId == _nodeId && m.Role == "standby")
            || FindOperation(records) is not null)
        {
            return null;
        }

        // After this read, the server also has the result of a test that has just ended.
        var held = records.Find(Record, isLinearizable: true);
        if (!IsDue(local)
            || (held is not null && held.Value != $"{_nodeId}" && NowMs - held.ChangedMs < LeaseMs))
        {
            return null;
        }

        var plan = BackupPlan.Require(server, local);
        _revision = records.Set(Record, held?.Revision ?? 0, $"{_nodeId}");
        if (_revision is null)
        {
            return null;
        }

        PlanStore.Of(local).Note(("verify_obstacle", null));

        // The copy trusts its socket, but its superuser need not be named like the server's owner.
        Environment.SetEnvironmentVariable("PGUSER", (string?)local.Value(
            "(SELECT rolname FROM pg_roles WHERE rolsuper AND rolcanlogin ORDER BY oid LIMIT 1)"));
        return plan;
    }

    private void Test(BackupPlan plan)
    {
        // Like a RepositoryReader's, this configuration names no server. It has the keys, so it is
        // not in a temporary directory, where SIGKILL would leave it.
        var tool = new PgBackRest(plan.Program, $"{PgBackRest.DirectoryOf(server)}/verify");
        tool.Configure(plan.Place.Options);
        var drill = new Drill(tool, _output) { FindObstacle = FindObstacle };
        using var renewal = new Timer(_ => Renew(), null, RenewEvery, RenewEvery);
        using var watch = new Timer(_ => Watch(drill), null, WatchEvery, WatchEvery);
        drill.Verify(new(server, _output));
    }

    private string? FindObstacle(long copyBytes)
    {
        var disk = new DriveInfo(Files.NearestExisting(server.Home));
        return server.Postmaster != _postmaster || server.IsStopping ? "its server was stopped"
            : !Files.Exists($"{server.Data}/standby.signal") ? "it has become the primary"
            : Environment.TickCount64 - Volatile.Read(ref _renewedMs) > LeaseMs / 2
                ? "it has not reached the other members"
            : _clustersObstacle ?? WhyNoRoom(copyBytes, disk.AvailableFreeSpace, disk.TotalSize);
    }

    // An operation on this host, or on the whole cluster, may need the room.
    private string? FindOperation(Records records) => (
        from record in records.List(Holder.Prefix)
        let holder = Holder.Of(record)
        where !holder.IsGone(NowMs - record.ChangedMs, _nodeId) && holder.Reserves != Claims.None
            && (holder.NodeId == _nodeId || holder.Reserves == Claims.All)
        select $"{holder.Text} has begun").FirstOrDefault();

    private void Watch(Drill drill) => Try(() =>
    {
        if (FindObstacle(copyBytes: 0) is { } obstacle && drill.Abandon())
        {
            End(obstacle);
            Environment.Exit((int)ExitCode.Done);
        }
    });

    private void Renew() => WhileHeld(local =>
    {
        if (Records.Of(local) is { } records)
        {
            // A renewal whose answer was lost has changed the revision, so that is read again.
            _revision = records.Find(Record, isLinearizable: true) is { } held
                && held.Value == $"{_nodeId}"
                    ? records.Set(Record, held.Revision, held.Value)
                    : null;
            Volatile.Write(ref _renewedMs, Environment.TickCount64);
            _clustersObstacle ??=
                _revision is null ? "another standby has taken over" : FindOperation(records);
        }
    });

    private void End(string? obstacle)
    {
        if (obstacle is not null)
        {
            Try(() => Files.WritePrivate(Declined, ""));
        }

        WhileHeld(local =>
        {
            if (obstacle is not null)
            {
                PlanStore.Of(local).Note(
                    ("verify_obstacle", $"node {_nodeId} could not run it: {obstacle}"));
            }

            Records.Of(local)?.Delete(Record, _revision);
            _revision = null;
        });
    }

    private void WhileHeld(Action<Session> change) => Try(() =>
    {
        using var alone = _recording.EnterScope();
        if (_revision is not null)
        {
            using var local = HostLogin.Open(server);
            change(local);
        }
    });

    // An exception on a timer's thread would end the process, and leave the copy running.
    private static void Try(Action work)
    {
        try
        {
            work();
        }
        catch (Exception e)
        {
            ServerLog.Write($"during the test of a restore: {e.Message}");
        }
    }
}

// What every operation does around its own work: it locks the host, refuses while another is
// unfinished there, reserves what it needs in the cluster, and leaves its outcome in the history.
//
// The reservation comes before the command's checks, so that they stay true. If the cluster does
// not answer then, the checks say best why, and the reservation is required only before the first
// change.
// Threading: one thread. Failure: CommandException, before anything is changed.
using System.Diagnostics;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class Turn(OperationKind kind, LocalServer server, Output output, TimeSpan limit)
    : IDisposable
{
    private readonly int _results = output.Results;
    private SetupLock? _lock;
    private Reservation? _reservation;
    private bool _continues;
    private bool _hasBegun;

    public void Take()
    {
        _lock = kind.IsOrder ? null : new(server);
        Unfinished[] begun = kind.IsOrder ? [] : [.. Unfinished.On(server)];
        _continues = begun.Any(other => other.Kind.Verb == kind.Verb);

        // What continues has no checks left at whose end a rehearsal could stop.
        Refuse(begun.FirstOrDefault(other => other.Kind.Verb == kind.Verb
            ? output.IsRehearsal
            : other.Journal is not null && !kind.Overrides.Contains(other.Kind.Verb)));
        if (kind.Recording is Recording.Required or Recording.IfPossible)
        {
            Reserve(joined: null);
        }

        // An operation without a journal, such as a rotation, is unfinished in the whole cluster.
        if (!_continues && (kind.Recording == Recording.Required || _reservation?.IsFresh == true))
        {
            Refuse(begun.FirstOrDefault(other => other.Kind.Steps is null
                && (other.Kind.Reserves & kind.Excludes) != Claims.None));
        }

        output.Proceeding += Proceed;
        if (_continues || !kind.HasRehearsal)
        {
            output.Proceed();
        }
    }

    /// <param name="joined">The cluster that a token leads to, or null for this host's.</param>
    public void Reserve(ClusterAccess? joined)
    {
        var member = joined is null ? FindMember() : null;
        var needs = member is { IsReplica: true } && kind.Reserves == Claims.Standby
            ? kind with { Reserves = Claims.Newcomer, Excludes = Claims.None }
            : kind;
        if (output.IsRehearsal)
        {
            // A rehearsal can take long, and must hold nobody up.
            needs = new($"{kind.Name} --check");
        }

        _reservation ??= new(Holder.OfThisProcess(needs, member?.NodeId), server, output);
        _reservation.Joined = joined;
        TakeReservation(isRequired: _hasBegun);
    }

    /// <summary>Makes the first change, which the cluster may still refuse. Nothing has happened
    /// then, so the history does not get it.</summary>
    public void Attempt(Action first)
    {
        try
        {
            first();
        }
        catch (CommandException e) when (e.Code is ExitCode.Refused or ExitCode.Usage)
        {
            _hasBegun = false;
            throw;
        }
    }

    /// <summary>Frees the cluster for others, when an upgrade has begun its generation.</summary>
    /// <param name="next">This host's server in that generation.</param>
    public void Finish(LocalServer next)
    {
        _reservation?.Server = next;
        Release(isFinished: true);
    }

    public void Dispose()
    {
        output.Proceeding -= Proceed;
        Release(isFinished: output.Results > _results && !IsUnfinished());
        _lock?.Dispose();
    }

    public static void Refuse(Unfinished? other)
    {
        if (other is not null)
        {
            throw new CommandException(
                ExitCode.Refused, $"\"{other.Command}\" has not finished", $"Run it {other.Ways}");
        }
    }

    // The question may have waited for a long time, in a process that was suspended.
    private void Proceed()
    {
        if (!_hasBegun && !_continues && _reservation is { IsFresh: false })
        {
            TakeReservation(isRequired: true);
        }

        _hasBegun = true;
    }

    // An operation that continues may be the very one that brings the majority back.
    private void TakeReservation(bool isRequired)
    {
        isRequired &= !_continues && kind.Recording != Recording.IfPossible;
        Holder? other = null;
        for (var clock = Stopwatch.StartNew(); ; Wait.Pause(TimeSpan.FromMilliseconds(200)))
        {
            try
            {
                other = _reservation!.Take(limit);
                break;
            }
            catch (CommandException e)
            {
                // A host that is no longer part of the cluster has nothing to reserve there.
                if (e.Code == ExitCode.Refused)
                {
                    _reservation!.Release(outcome: null, clearsAll: false);
                    _reservation = null;
                    return;
                }

                if (!isRequired)
                {
                    break;
                }

                if (clock.Elapsed > Wait.Settling
                    || e is { Code: ExitCode.Unavailable, SqlState: null })
                {
                    throw e.With(ExitCode.Unavailable, "Nothing was changed.");
                }

                output.Progress("Waiting", e.Message);
            }
        }

        if (other is not null)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"{other.Text} {(other.IsRunning ? "is running" : "comes first")}",
                "Run this again when \"pgraft status\" no longer shows it, or end process "
                    + $"{other.Pid} on {other.Host}.");
        }

        _reservation!.Keep();
    }

    private void Release(bool isFinished)
    {
        if (kind.Recording == Recording.Afterwards && _hasBegun)
        {
            _reservation = new(Holder.OfThisProcess(kind, FindMember()?.NodeId), server, output);
        }

        string outcome = isFinished ? "has finished" : "has stopped before its end";
        _reservation?.Release(
            _hasBegun && !kind.HasOwnEvent ? outcome : null,
            clearsAll: _hasBegun && isFinished && kind.BeginsAgain);
        _reservation = null;
    }

    // A rotation prints its result while it still waits for a witness.
    private bool IsUnfinished() =>
        kind is { Steps: null, IsOrder: false } && Unfinished.On(server).Any(u => u.Kind == kind);

    // An order works without the journal, and so also with a damaged one.
    private LocalMember? FindMember()
    {
        try
        {
            return Journal.Read(server)?.Membership.Member is { NodeId: > 0 } own ? own : null;
        }
        catch (CommandException)
        {
            return null;
        }
    }
}

// What the primary's container does for the whole cluster: it makes the secret a valid token, and
// fulfils the wishes of the cluster's file.
//
// Why it is hard: the containers get a new file at different times, and a setting that needs a
// restart changes the primary. So the cluster records the time of the file that was applied, and a
// new primary with an older file takes nothing back (Commands/Apply).
// Threading: a thread of its own. Failure: it is logged, and tried again; other parts go ahead.
// What stays unfulfilled of the file is recorded as a difference.
using System.Diagnostics;
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal sealed class Upkeep(
    Supervisor supervisor, LocalServer server, ServerState state, Func<Wishes> wishes)
{
    private const string Application = "the application's database";
    private const string LastsLong = "VALID UNTIL '9000-01-01'";

    // A new primary waits this long before it applies the file, because the former one may still be
    // doing the work for which it has switched over.
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Every = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan RetryAfter = TimeSpan.FromSeconds(30);

    private readonly Output _output = supervisor.Output.WithoutResults();
    private readonly Dictionary<string, Stopwatch> _failures = [];
    private readonly Stopwatch _asPrimary = new();
    private readonly Stopwatch _sinceComparison = new();
    private readonly Dictionary<string, CommandException> _errors = [];

    // What the last comparison was made from, unless it is to be repeated in the next turn.
    private string? _compared;
    private string[] _told = [];

    public void Run()
    {
        supervisor.Probes.More = new FileProbe(server, wishes).AnswerTo;
        for (var sinceTurn = new Stopwatch(); ; Wait.Pause(TimeSpan.FromMilliseconds(250)))
        {
            if (state.Seats is null)
            {
                _asPrimary.Reset();
                _compared = null;
            }
            else if (!_asPrimary.IsRunning || sinceTurn.Elapsed > Every)
            {
                _asPrimary.Start();
                Turn(wishes());
                sinceTurn.Restart();
            }
        }
    }

    private static void Run(Session local, string format, params object?[] values) =>
        local.Execute((string)local.Value(
            $"format($1, {string.Join(", ", values.Select((_, i) => $"${i + 2}"))})",
            [format, .. values])!);

    // A password is set only if it differs, because a new verifier for the same password would make
    // the clients of poolers fail.
    private static void KeepLogin(Session local, string role, string password, string options)
    {
        string? verifier =
            (string?)local.Value("(SELECT rolpassword FROM pg_authid WHERE rolname = $1)", role);
        if (!ReplicationLogin.IsVerifierOf(password, verifier))
        {
            Run(
                local,
                local.IsTrue("$1 IN (SELECT rolname FROM pg_roles)", role)
                    ? "ALTER ROLE %I PASSWORD %L"
                    : $"CREATE ROLE %I LOGIN PASSWORD %L {options}",
                role, ReplicationLogin.VerifierOf(password));
        }
    }

    private static void KeepApplication(Session local, ApplicationWish wish)
    {
        string password = File.ReadAllText(wish.PasswordFile).TrimEnd('\r', '\n');
        KeepLogin(local, wish.User, password is "" ? throw new CommandException(
            ExitCode.Usage, $"\"{wish.PasswordFile}\" is empty") : password, "");
        if (!local.IsTrue("$1 IN (SELECT datname FROM pg_database)", wish.Database))
        {
            Run(local, "CREATE DATABASE %I OWNER %I", wish.Database, wish.User);
        }
    }

    private void Turn(Wishes wished)
    {
        // The application's role comes before the token. Poolers need the token to join, so their
        // first clients always find that role.
        if (wished.Application is { } application)
        {
            Attempt(Application, local => KeepApplication(local, application));
        }

        if (supervisor.Variables.HasSecret)
        {
            Attempt("the secret", local => KeepToken(local, supervisor.Variables.ReadToken()!));
        }

        if (wished.Former is [_, ..])
        {
            Attempt("the list of poolers", local => RemovePoolers(local, wished.Roster));
        }

        if (wished.Digest is not null
            && (state.Seats?.Length == 1 || _asPrimary.Elapsed > Settling))
        {
            Attempt("the cluster's file", local => Apply(local, wished));
        }
    }

    private void Attempt(string part, Action<Session> work)
    {
        if (_failures.GetValueOrDefault(part)?.Elapsed < RetryAfter || state.Seats is null)
        {
            return;
        }

        try
        {
            if (MajorChange.IsUnderWay(server))
            {
                return;
            }

            using var local = OpenForWrites();
            work(local);
            _errors.Remove(part);
        }
        catch (OperationCanceledException)
        {
            // The work has changed the primary, and the new one continues it.
        }
        catch (Exception e)
        {
            var failure = _errors[part] = CommandException.From(e);
            _output.Error(failure.With(failure.Code, $"This is about {part}, and is tried again."));

            // A failure that a change of the primary can cause is tried again without the usual
            // pause.
            if (failure.Code is not (ExitCode.Unavailable or ExitCode.Unfinished))
            {
                _failures[part] = Stopwatch.StartNew();
            }
        }
    }

    // A server that is alone commits locally. In "strict" it would otherwise wait for a standby,
    // which cannot join before the token is committed.
    private Session OpenForWrites()
    {
        var local = Session.OpenLocal(server, Session.Patient);
        try
        {
            local.AllowWrites();
            local.CommitLocallyIfAlone();
            return local;
        }
        catch (CommandException)
        {
            local.Dispose();
            throw;
        }
    }

    private static void KeepToken(Session local, JoinToken token) =>
        KeepLogin(local, token.Role, token.Password, $"{LastsLong} IN ROLE pgraft_join");

    private void RemovePoolers(Session local, Roster roster)
    {
        foreach (var pooler in _asPrimary.Elapsed > Settling ? local.ReadPoolers() : [])
        {
            if (pooler.State == "not connected"
                && Endpoint.OfMember(pooler.Address) is { } at && roster.IsRetired(at.Host))
            {
                local.Value("pgraft.remove_pooler($1)", pooler.Name);
                _output.Step("Removed", $"the pooler at {at.Host}");
            }
        }
    }

    private bool HaveAllJoined(Wishes wished) => state.Seats is { } seats
        && wished.Roster.Members.All(member => seats.Any(seat => seat.Host == member.Host));

    private void Apply(Session local, Wishes wished)
    {
        var wanted = wished.ToWanted(output: null) with
        {
            WrittenMs = wished.WrittenMs,
            WhyNoRestart = HaveAllJoined(wished) ? null : "not all members have joined",
            Others = FindOtherDifferences(wished),
        };
        string input =
            $"{wanted.File} {wanted.Backups?.Digest} {wanted.WhyNoRestart} {wanted.Others.Length}";
        if ((input == _compared && _sinceComparison.Elapsed < RetryAfter)
            || local.ReadRestart().State == "running")
        {
            return;
        }

        _compared = null;
        var work = new Convergence(
            new FileTarget(server, _output, isConfirmed: true)
            {
                Guard = () => _ = state.Seats ?? throw new OperationCanceledException(),
            },
            wanted);
        work.Run();
        _compared = work.IsUnderWay ? null : input;
        _sinceComparison.Restart();
        string[] lines =
            [.. work.Left.Select(each => $"{each}").DefaultIfEmpty("the cluster is as it says")];
        Array.ForEach([.. lines.Except(_told)], line => _output.Step("File", line));
        _told = lines;
    }

    private Mismatch[] FindOtherDifferences(Wishes wished)
    {
        Mismatch[] found = wished.Application is not null
            && _errors.TryGetValue(Application, out var failure)
                ? [new Mismatch("application", "its role or database differs").Failed(failure)]
                : [];
        try
        {
            _ = Wishes.Read(supervisor.Variables);
            return found;
        }
        catch (Exception e) when (e
            is CommandException or IOException or UnauthorizedAccessException)
        {
            var unread = new Mismatch("file", "its last valid contents stay in use");
            return [unread.Failed(CommandException.From(e)), .. found];
        }
    }
}

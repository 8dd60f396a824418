// What the primary's container does for the whole cluster: it makes the secret a valid token, and
// fulfils the wishes of the cluster's file.
//
// Why it is hard: the containers get a new file at different times, and a setting that needs a
// restart changes the primary. So the database records what was fulfilled, and the time of the file
// that asked for it. A new primary with an older file then takes nothing back. A part of the file
// is applied only when it changes, so what an administrator changes by hand lasts until then.
// Threading: a thread of its own. Failure: it is logged, and tried again; other parts go ahead.
using System.Diagnostics;
using System.Text.Json;
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

/// <summary>What was applied from the cluster's file. It is stored as the comment on the role
/// pgraft_join. Every user can read that, so it has only digests of the parts, and the names of the
/// settings.</summary>
internal sealed record Fulfilled(
    long WrittenMs = 0, string? Settings = null, string[]? Names = null, string? LoginRules = null,
    string? Backups = null, string? File = null)
{
    public static Fulfilled Read(Session session) =>
        (string?)session.Value("shobj_description('pgraft_join'::regrole, 'pg_authid')")
            is ['{', ..] text
            ? JsonSerializer.Deserialize(text, WishJson.Default.Fulfilled)!
            : new();

    /// <summary>Whether a host's file is older than the one that was applied last.</summary>
    public bool Supersedes(Wishes wished) => wished.Digest != File && wished.WrittenMs < WrittenMs;
}

internal sealed class Upkeep(
    Supervisor supervisor, LocalServer server, ServerState state, Func<Wishes> wishes)
{
    private const string LastsLong = "VALID UNTIL '9000-01-01'";

    // A new primary waits this long before it applies the file, because the former one may still be
    // doing the work for which it has switched over.
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Every = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan RetryAfter = TimeSpan.FromSeconds(30);

    private readonly Output _output = supervisor.Output.WithoutResults();
    private readonly Dictionary<string, Stopwatch> _failures = [];
    private readonly Stopwatch _asPrimary = new();

    private ClusterAccess Cluster => new(server, _output);

    public void Run()
    {
        for (var sinceTurn = new Stopwatch(); ; Wait.Pause(TimeSpan.FromMilliseconds(250)))
        {
            if (state.Seats is null)
            {
                _asPrimary.Reset();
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

    private static void Record(Session local, Fulfilled fulfilled) => Run(
        local, "COMMENT ON ROLE pgraft_join IS %L",
        JsonSerializer.Serialize(fulfilled, WishJson.Default.Fulfilled));

    private void Turn(Wishes wished)
    {
        // The application's role comes before the token. Poolers need the token to join, so their
        // first clients always find that role.
        if (wished.Application is { } application)
        {
            Attempt("the application's database", local => KeepApplication(local, application));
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
            AttemptWish("the login rules", wished, KeepLoginRules);
            AttemptWish("the settings", wished, KeepSettings);
            AttemptWish("the backups", wished, KeepBackups);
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
            using var local = OpenForWrites();
            work(local);
        }
        catch (Exception e)
        {
            var failure = CommandException.From(e);
            _output.Error(failure.With(failure.Code, $"This is about {part}, and is tried again."));

            // A failure that a change of the primary can cause is tried again without the usual
            // pause.
            if (failure.Code is not (ExitCode.Unavailable or ExitCode.Unfinished))
            {
                _failures[part] = Stopwatch.StartNew();
            }
        }
    }

    private void AttemptWish(string part, Wishes wished, Func<Wishes, Fulfilled, Fulfilled> keep) =>
        Attempt(part, local =>
        {
            var before = Fulfilled.Read(local);
            if (before.Supersedes(wished) || local.IsTrue(
                "EXISTS (SELECT FROM pgraft.restart WHERE state = 'running')"))
            {
                return;
            }

            var after = keep(wished, before);
            if (after != before)
            {
                // If the work has changed the primary, the new one finds it done, and records it.
                using var now = OpenForWrites();
                if (!now.IsTrue("pg_is_in_recovery()"))
                {
                    Record(now, after with { WrittenMs = wished.WrittenMs, File = wished.Digest });
                }
            }
        });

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

    private Fulfilled KeepLoginRules(Wishes wished, Fulfilled before)
    {
        string text = string.Join('\n', wished.LoginRules ?? []) + "\n";
        if (wished.LoginRules is not [_, ..] || Wishes.DigestOf(text) == before.LoginRules)
        {
            return before;
        }

        new Logins(Cluster, _output).Load(text, ident: null);
        return before with { LoginRules = Wishes.DigestOf(text) };
    }

    private Fulfilled KeepSettings(Wishes wished, Fulfilled before)
    {
        (string Name, string? Value)[] settings =
        [
            .. (wished.Settings ?? []).Select(s => (s.Key.ToLowerInvariant(), (string?)s.Value))
                .OrderBy(s => s.Item1, StringComparer.Ordinal),
        ];
        string? digest = settings is [] ? null : Wishes.DigestOf(string.Join('\n', settings));
        if (digest == before.Settings)
        {
            return before;
        }

        // The names are recorded before any restart, so that a later file that lacks one of them
        // can unset it.
        string[] names = [.. settings.Select(s => s.Name).Where(name => !Rules.Has(name))];
        string begun = $"begun {digest}";
        var config = new Config(Cluster, _output);
        if (before.Settings != begun)
        {
            config.Change(
                [.. settings, .. (before.Names ?? []).Except(names).Select(Unset)]);
            return before with { Settings = begun, Names = names };
        }

        if (!HaveAllJoined(wished))
        {
            return before;
        }

        if (IsRestartPending())
        {
            _output.Step("Restart", "of the servers, one after another, for the new settings");
            config.Restart(isPendingOnly: true, isConfirmed: true, PlannedChange.UsualLimit);
        }

        return before with { Settings = digest };

        static (string, string?) Unset(string name) => (name, null);
    }

    private bool IsRestartPending()
    {
        using var local = Session.OpenLocal(server, Session.Patient);
        return local.IsTrue("'restart pending' IN (SELECT state FROM pgraft.config_status)");
    }

    private Fulfilled KeepBackups(Wishes wished, Fulfilled before)
    {
        if (wished.Backups is not { } wish || !HaveAllJoined(wished))
        {
            return before;
        }

        string digest = Wishes.DigestOf(wish.Describe());
        if (digest != before.Backups)
        {
            var change = new PlanChange(wish, _output);
            using var turn = OperationTable.BackupSetup.Begin(server, _output);
            new BackupSetup(server, _output).Run(change, isConfirmed: true);
        }

        return before with { Backups = digest };
    }
}

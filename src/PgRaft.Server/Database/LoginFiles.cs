// Brings this server's pg_hba.conf and pg_ident.conf in line with the cluster's login rules, when
// those have changed and after each reload.
//
// Why it is hard: a server does not start with a rule that it cannot parse. So its own parser tries
// all rules before any is written. If one fails the files stay as they are: leaving that rule out
// could admit somebody whom it rejects.
// Threading: Follow by the member's loop, which never waits for a pass; all else from any thread.
// Failure: reported as a problem of the rules, and tried again.
using System.Globalization;
using System.Text;

using Microsoft.Extensions.Logging;

using PgRaft.Consensus;
using PgRaft.Consensus.Storage;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Logging;

namespace PgRaft.Server.Database;

/// <summary>What PostgreSQL's parser has said of a rule.</summary>
/// <param name="Line">The rule.</param>
/// <param name="Message">In PostgreSQL's words.</param>
/// <param name="IsInvalid">Otherwise it is accepted, but can match no connection here.</param>
internal sealed record ParserComplaint(LoginLine Line, string Message, bool IsInvalid);

internal sealed class LoginFiles(
    IRaftNode node, IDatabase database, string dataDirectory, DatabaseOptions options,
    ILogger logger)
{
    private const int RetryMs = 5000;

    private readonly Lock _gate = new();
    private volatile DatabaseOptions _options = options;
    private volatile LoginState _state = new(-1);
    private Task _pass = Task.CompletedTask;
    private Task _trial = Task.CompletedTask;
    private volatile bool _isStale;
    private long _retryMs = long.MaxValue;
    private long _reloadedRevision;

    public LoginState State => _state;

    /// <summary>With which this server logs in to the others; null = the setting names none.
    /// </summary>
    public string? Role =>
        ConnInfoText.Parse(_options.ConnInfo)?.LastOrDefault(p => p.Name == "user").Value;

    /// <summary>A reload may have followed an edit.</summary>
    public void Reload(DatabaseOptions changed) => (_options, _isStale) = (changed, true);

    /// <summary>Begins a pass if one is due.</summary>
    /// <param name="state">Known to be the leader's.</param>
    /// <param name="server">This member's.</param>
    public void Follow(FailoverState state, ServerState server)
    {
        if (_pass.IsCompleted
            && (_isStale || _state.Revision != state.Logins.Revision || database.NowMs >= _retryMs))
        {
            (_isStale, _retryMs) = (false, long.MaxValue);
            _pass = PassAsync(
                state.Logins, server.SystemId == state.SystemId && !server.IsRecovered);
        }
    }

    /// <summary>The server's files as they are now.</summary>
    public async Task<(LoginFile Hba, LoginFile Ident)> ReadAsync()
    {
        await DedicatedThread.SwitchTo();
        return (Read(_options.HbaFile), Read(_options.IdentFile));
    }

    /// <summary>The first invalid rule, or else the first that cannot match; null = neither.
    /// </summary>
    /// <param name="rules">They must have no <see cref="LoginChange.FindObstacle"/>.</param>
    public Task<ParserComplaint?> TryAsync(LoginChange rules)
    {
        // One after another, because they share a file.
        lock (_gate)
        {
            var trial = TryAfterAsync(_trial, rules);
            _trial = trial;
            return trial;
        }
    }

    private static string RealPath(string path) =>
        new FileInfo(path) is { LinkTarget: not null } link
            ? link.ResolveLinkTarget(returnFinalTarget: true)!.FullName
            : path;

    private static byte[] BytesOf(string path) => DurableFile.Read(RealPath(path)) ?? [];

    private LoginFile Read(string path) => new(Encoding.UTF8.GetString(BytesOf(path)), path, Role);

    private async Task<ParserComplaint?> TryAfterAsync(Task earlier, LoginChange rules)
    {
        await earlier.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await DedicatedThread.SwitchTo();
        (char File, LoginLine Line)[] all =
        [
            .. rules.Hba.Where(l => l.IsRule).Select(l => ('h', l)),
            .. rules.Ident.Where(l => l.IsRule).Select(l => ('i', l)),
        ];
        string path = Path.Combine(dataDirectory, "login_rules");
        byte[] text = Encoding.UTF8.GetBytes(
            string.Concat(all.Select(rule => $"{rule.File}{rule.Line.Rule}\n")));
        if (!text.AsSpan().SequenceEqual(DurableFile.Read(path)))
        {
            DurableFile.Write(path, text);
        }

        try
        {
            await database.TryLoginRulesAsync().ConfigureAwait(false);
            return null;
        }
        catch (PgraftException e) when (e.Code is StatusCode.BadArgument or StatusCode.WrongState)
        {
            string[] parts = e.Message.Split(' ', 2);
            return new(
                all[int.Parse(parts[0], CultureInfo.InvariantCulture)].Line, parts[1],
                e.Code == StatusCode.BadArgument);
        }
    }

    private async Task PassAsync(LoginRules wanted, bool hasClustersData)
    {
        try
        {
            _state = !hasClustersData
                ? throw new PgraftException(
                    StatusCode.WrongState, "it does not have the cluster's data")
                : wanted.IsShared
                ? await ApplyAsync(wanted).ConfigureAwait(false)
                : await ReleaseAsync(wanted).ConfigureAwait(false);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            _state = Outdated(wanted, e.Message);
            _retryMs = database.NowMs + RetryMs;
        }
    }

    private LoginState Outdated(LoginRules wanted, string cause) =>
        new(wanted.Revision, $"it keeps its former login rules: {cause}")
        {
            IsOutdated = wanted.IsShared,
            Tls = _options.Tls,
        };

    private async Task<LoginState> ReleaseAsync(LoginRules wanted)
    {
        var (hba, ident) = await ReadAsync().ConfigureAwait(false);
        if (hba.HasBlock || ident.HasBlock)
        {
            await DedicatedThread.SwitchTo();
            Edit(_options.HbaFile, file => file.WithoutMarks());
            Edit(_options.IdentFile, file => file.WithoutMarks());
        }

        int[] rules = [.. hba.HashesOfClients.Union(ident.HashesOfClients)];
        return new(wanted.Revision, Files: new(hba.Hash, ident.Hash))
        {
            Rules = rules.Length <= LoginState.MostRules ? rules : null,
            Tls = _options.Tls,
            NeededTls = hba.NeededTls,
        };
    }

    private async Task<LoginState> ApplyAsync(LoginRules wanted)
    {
        SettingsFile.RequireAuthentication(node);
        var (own, _) = await ReadAsync().ConfigureAwait(false);
        var rules = LoginChange.Of(wanted);
        if (!own.AdmitsMembers || rules.FindObstacle() is not null)
        {
            return Outdated(wanted, own.AdmitsMembers
                ? "the cluster's have a line that it does not accept"
                : $"{_options.HbaFile} lacks pgraft's block with a rule for the role {Role}");
        }

        var complaint = await TryAsync(rules with
        {
            Hba = [.. own.OfPgraft.Where(l => l.FindObstacle() is null), .. rules.Hba],
        }).ConfigureAwait(false);
        if (complaint is { IsInvalid: true })
        {
            return Outdated(
                wanted, $"\"{complaint.Line.Masked}\" is not valid on it: {complaint.Message}");
        }

        await WriteAsync(wanted).ConfigureAwait(false);
        var (hba, ident) = await ReadAsync().ConfigureAwait(false);
        string? problem = hba.OfHost.Concat(ident.OfHost).FirstOrDefault() is { } extra
                ? $"{extra.Place} is not among the cluster's login rules: {extra.Masked}"
            : complaint is null ? null
            : $"the login rule \"{complaint.Line.Masked}\" has no effect on it: "
                + complaint.Message;
        return new(wanted.Revision, problem) { Tls = _options.Tls, NeededTls = hba.NeededTls };
    }

    // An earlier worker may have ended between its write and its reload.
    private async Task WriteAsync(LoginRules wanted)
    {
        await DedicatedThread.SwitchTo();
        bool isAgain = _reloadedRevision == wanted.Revision;
        _reloadedRevision = 0;
        bool hasChanged = Write(_options.IdentFile, LoginRules.IdentName, wanted.Ident, isAgain);
        hasChanged |= Write(_options.HbaFile, LoginRules.HbaName, wanted.Hba, isAgain);
        if (hasChanged || !isAgain)
        {
            await database.ReloadAsync().ConfigureAwait(false);
        }

        _reloadedRevision = wanted.Revision;
    }

    // What is replaced although the cluster's rules have not changed was somebody's work.
    private bool Write(string path, string name, string rules, bool isAgain) => Edit(path, file =>
    {
        string text = file.With(Encoding.Latin1.GetString(Encoding.UTF8.GetBytes(rules)));
        if (BytesOf(path) is var old && (isAgain || !file.HasBlock)
            && text != Encoding.Latin1.GetString(old))
        {
            string copy = Path.Combine(dataDirectory, name + (isAgain ? ".edited" : ".before"));
            DurableFile.Write(copy, old);
            logger.LoginFileReplaced(dataDirectory);
        }

        return text;
    });

    // A character stands for a byte, so a file in any encoding keeps its other lines. It also keeps
    // its mode, and the links to it.
    private bool Edit(string path, Func<LoginFile, string> change)
    {
        byte[] old = BytesOf(path);
        byte[] text = Encoding.Latin1.GetBytes(
            change(new LoginFile(Encoding.Latin1.GetString(old), path, Role)));
        if (text.AsSpan().SequenceEqual(old))
        {
            return false;
        }

        var file = new FileInfo(RealPath(path));
        var mode = file.Exists ? file.UnixFileMode : UnixFileMode.UserRead | UnixFileMode.UserWrite;
        DurableFile.Write(file.FullName, text);
        File.SetUnixFileMode(file.FullName, mode);
        return true;
    }
}

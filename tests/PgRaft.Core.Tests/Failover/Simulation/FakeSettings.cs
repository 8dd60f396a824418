// max_connections of a fake server, as cluster_settings.c, next_start.c and limits.c treat it.
// Threading: one thread. Failure: none.
using System.Globalization;

using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover.Simulation;

internal sealed class FakeSettings
{
    /// <summary>No server starts with it.</summary>
    public const int TooMany = 200_000;

    private int? _next;
    private int _replayed = 100;
    private bool _hasFailed;
    private bool _hasNoReads;

    public int Running { get; private set; } = 100;

    public int Starts { get; private set; }

    public SettingsState State { get; private set; }

    public bool IsTooLow => Running < _replayed && !_hasNoReads;

    /// <summary>As ALTER SYSTEM, while the server is down.</summary>
    public void SetOwn(int limit) => _next = limit;

    public void OnStart(bool isStandby)
    {
        Starts++;
        _hasFailed = _next == TooMany;
        _hasNoReads = State.Has(SettingsMarks.ForPromotion) && _next is not null && isStandby;
        Running = _hasFailed ? Running : _next ?? Running;
        _replayed = isStandby ? _replayed : Running;
        Running = _hasNoReads ? Running : Math.Max(Running, _replayed);
        (_next, State) = (null, new(0, SettingsMarks.Stale));
    }

    public void Apply(FailoverState state, Node node, Node primary)
    {
        bool isPrimary = node.Server.Role == ServerRole.Primary;
        _hasNoReads &= !isPrimary;
        _replayed = isPrimary ? Running
            : node.Server.Follows(primary.Server) ? primary.Server.Settings.Running
            : _replayed;
        int wanted = state.Settings.All is [var only]
            ? int.Parse(only.Value, CultureInfo.InvariantCulture)
            : Running;
        bool isForPromotion = state.Restart?.Promotes(node.Id) ?? false;
        bool waits = wanted < Math.Min(Running, _replayed);
        _next = wanted != Running && (!waits || isPrimary || isForPromotion) ? wanted : null;
        State = new(
            state.Settings.Revision,
            (_next is null ? 0 : SettingsMarks.Restart) | (waits ? SettingsMarks.Lowering : 0)
                | (isForPromotion ? SettingsMarks.ForPromotion : 0)
                | (_hasNoReads ? SettingsMarks.NoReads : 0),
            wanted == Running ? null : "max_connections",
            _hasFailed && _next == TooMany ? "it does not start" : null);
    }
}

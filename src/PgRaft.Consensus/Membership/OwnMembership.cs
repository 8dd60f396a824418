// Whether this node is a member, as far as it knows: by the configurations of its log, unless they
// are older than what it was told of its own membership (MembershipNotice).
// Threading: any thread; what writes a notice leaves the pool. Failure: a notice that cannot be
// saved ends the node.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;

namespace PgRaft.Consensus.Membership;

/// <summary>This node's own membership.</summary>
internal sealed partial class OwnMembership(
    NodeOptions options, ConfigurationHistory configurations, MembershipNotices notices,
    EngineLog log, ILogger logger)
{
    private MemberAddress? _warnedOf;

    /// <summary>Raised when this node has learned that it was removed; must not block.</summary>
    public event Action? Removed;

    /// <summary>Whether this node is a voter by the newest configuration in its log, also if the
    /// engine does not use it yet.</summary>
    public bool CountsSelf
    {
        get
        {
            var (index, configuration) = configurations.Latest;
            return notices.Current.LetsCount(index) && configuration.Contains(SelfId);
        }
    }

    /// <summary>As of which log index this node was told that it is no member any more; 0 = it was
    /// not, or is one again.</summary>
    public long RemovedIndex => CountsSelf ? 0 : notices.Current.RemovedIndex;

    /// <summary>The founding this node belongs to; 0 = none yet.</summary>
    /// <remarks>Only as a member, or a former one: a node catching up passes through configurations
    /// of before the cluster went on alone, which have the old founding.</remarks>
    public long ClusterIncarnation => CountsSelf || RemovedIndex > 0
        ? configurations.Latest.Configuration.ClusterIncarnation
        : 0;

    /// <summary>The founding that is about to add this node, whose log it takes and no other's; 0 =
    /// none, or it is a member by now.</summary>
    public long JoinedFounding => CountsSelf ? 0 : notices.Current.ClusterIncarnation;

    /// <summary>Whether this node was told anything of its membership: its settings do not make it
    /// a member then.</summary>
    public bool WasTold => notices.Current.Kind != NoticeKind.None;

    /// <summary>Whether this node takes entries: it is a member, or about to be added.</summary>
    /// <remarks>An emptied data_dir of a member is neither. Its acknowledgements would count for
    /// what it no longer has.</remarks>
    public bool TakesEntries => CountsSelf || notices.Current.Kind == NoticeKind.Joining;

    /// <summary>Whether this node gives votes: it is a member, or may be one by an entry that has
    /// not reached it yet.</summary>
    /// <remarks>A joining node votes once it has all that the leader had when it joined: what is
    /// committed cannot be passed over with its vote then.</remarks>
    public bool GivesVotes => CountsSelf
        || (notices.Current is { Kind: NoticeKind.Joining } notice
            && log.Records.LastIndex >= notice.Index);

    /// <summary>Whether this node may be added by another founding than the one that its settings
    /// have made.</summary>
    public bool MayLeaveFounding => log.Records.LastIndex == 0
        && SettingsFounding.IsBySettings(
            options.ClusterId, configurations.Latest.Configuration);

    private int SelfId => options.Self.NodeId;

    // Whose log this node takes or has taken; 0 = none yet.
    private long KnownFounding => JoinedFounding is > 0 and var joined
        ? joined
        : configurations.Latest.Configuration.ClusterIncarnation;

    /// <summary>Whether the configuration of an index tells if this node is a voter.</summary>
    public bool LetsCount(long configurationIndex) => notices.Current.LetsCount(configurationIndex);

    /// <summary>A leader of a founding, whose log ends at an index, is about to add this node. To
    /// be followed by <see cref="MembershipKeeper.SettleAsync"/>.</summary>
    /// <returns>False when this node knows of a later term or addition, or has entries of another
    /// founding; then its term is as before.</returns>
    public async ValueTask<bool> JoinAsync(long term, long lastIndex, long incarnation)
    {
        if (term < log.Term || !MayJoin(incarnation))
        {
            return false;
        }

        await log.ObserveTermAsync(term).ConfigureAwait(false);
        await DedicatedThread.SwitchTo();
        if (!notices.Join(lastIndex, incarnation))
        {
            return false;
        }

        LeaveFounding();
        return true;
    }

    /// <summary>A member says that this node is not one in the committed configuration of an
    /// index. Believed unless this node is a member by a later one: the other does not know that
    /// yet. To be followed by <see cref="MembershipKeeper.SettleAsync"/>.</summary>
    public async Task LearnRemovalAsync(long configurationIndex, int teller)
    {
        await DedicatedThread.SwitchTo();
        if (CountsSelf && configurationIndex > configurations.Latest.Index)
        {
            notices.Remove(configurationIndex);
            LogToldRemoved(logger, SelfId, configurationIndex, teller);
            Removed?.Invoke();
        }
    }

    /// <summary>Takes the removal of this node from its log, where the newest configuration is one.
    /// </summary>
    /// <remarks>A member gets the entry that removes it only once that is committed.</remarks>
    public void TakeRemoval(bool wasMember)
    {
        var (index, configuration) = configurations.Latest;
        if (wasMember && !configuration.IsEmpty && !configuration.Contains(SelfId))
        {
            notices.Remove(index);
        }
    }

    /// <summary>Takes back a founding by the settings: this node was a member before, and has
    /// forgotten it. Does nothing when it was told to join since, which counts.</summary>
    public void Forget()
    {
        long lastIndex = log.Records.LastIndex;
        if (notices.Forget(lastIndex))
        {
            if (lastIndex == 0)
            {
                configurations.Reset(0, Configuration.Empty);
            }

            SayIfForgotten();
        }
    }

    /// <summary>Says in the log that this node takes no part because it has forgotten what it was.
    /// </summary>
    public void SayIfForgotten()
    {
        if (notices.Current.Kind == NoticeKind.Forgotten)
        {
            LogForgotten(logger, SelfId);
        }
    }

    /// <summary>Says in the log that this node was removed.</summary>
    public void SayIfRemoved()
    {
        if (RemovedIndex is > 0 and var index)
        {
            LogRemovedAlready(logger, SelfId, index);
        }
    }

    /// <summary>Says in the log when the cluster expects this node elsewhere. The settings decide
    /// where it listens, the configuration where the others look for it.</summary>
    public void CompareAddress(Configuration members)
    {
        var own = options.Self;
        if (members.Find(SelfId) is not { } known || known == _warnedOf
            || HostNames.AreSamePlace(known, own))
        {
            return;
        }

        _warnedOf = known;
        LogElsewhere(logger, SelfId, known.Host, known.Port, own.Host, own.Port);
    }

    // It has no entries of another founding.
    private bool MayJoin(long incarnation) => log.Records.LastIndex == 0
        || (notices.Current.Kind != NoticeKind.Forgotten
            && (KnownFounding == 0 || KnownFounding == incarnation));

    // The founding by the settings, for the one that this node was asked to join.
    private void LeaveFounding()
    {
        if (log.Records.LastIndex == 0
            && notices.Current.IsToJoinAnother(configurations.Latest.Configuration))
        {
            configurations.Reset(0, Configuration.Empty);
        }
    }

    [LoggerMessage(125, LogLevel.Warning,
        "node {NodeId} was removed from the cluster as of log index {Index}, according to node "
        + "{Teller}; it is no longer a member: stop its server, or add the node again")]
    private static partial void LogToldRemoved(
        ILogger logger, int nodeId, long index, int teller);

    [LoggerMessage(126, LogLevel.Warning,
        "node {NodeId} was removed from the cluster as of log index {Index}; it is no longer a "
        + "member: stop its server, or add the node again")]
    private static partial void LogRemovedAlready(ILogger logger, int nodeId, long index);

    [LoggerMessage(128, LogLevel.Warning,
        "the cluster expects node {NodeId} at {Host}:{Port}, but its settings are "
        + "{OwnHost}:{OwnPort}: if it has moved there, run SELECT pgraft_update_node({NodeId}, "
        + "'{OwnHost}', {OwnPort}) on the leader; if the others reach it at the expected address, "
        + "set pgraft.address and pgraft.port to that, and pgraft.listen_address and "
        + "pgraft.listen_port to the address where it listens")]
    private static partial void LogElsewhere(
        ILogger logger, int nodeId, string host, int port, string ownHost, int ownPort);

    [LoggerMessage(129, LogLevel.Warning,
        "node {NodeId} was a member before its pgraft.data_dir was emptied, and has lost its votes "
        + "and acknowledged entries; it does not take part in the cluster: remove it on the "
        + "leader, and add it again")]
    private static partial void LogForgotten(ILogger logger, int nodeId);
}

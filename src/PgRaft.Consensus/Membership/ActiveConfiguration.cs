// The configuration by which the engine counts votes: the newest of the log, without this node
// unless it counts as a voter. For a moment after each change it is still the one before, and this
// node starts no election then (hazard 17).
// Threading: any thread; MembershipKeeper alone changes it. Failure: none.

namespace PgRaft.Consensus.Membership;

/// <summary>The members that the engine counts.</summary>
internal sealed class ActiveConfiguration(
    int selfId, ConfigurationHistory configurations, MembershipNotices notices)
{
    private Basis _basis = new(Configuration.Empty, MembershipNotice.None, Configuration.Empty);
    private bool _hasGuest;

    /// <summary>The members.</summary>
    public Configuration Members => Volatile.Read(ref _basis).Members;

    /// <summary>Whether this node is one of them.</summary>
    public bool HasSelf => Members.Contains(selfId);

    /// <summary>Whether the engine has another member for the time of its request.</summary>
    public bool HasGuest
    {
        set => Volatile.Write(ref _hasGuest, value);
    }

    /// <summary>Whether the engine counts votes by the newest configuration in the log.</summary>
    public bool IsSettled
    {
        get
        {
            var basis = Volatile.Read(ref _basis);
            return !Volatile.Read(ref _hasGuest)
                && ReferenceEquals(basis.Source, configurations.Latest.Configuration)
                && ReferenceEquals(basis.Notice, notices.Current);
        }
    }

    /// <summary>What the engine should use.</summary>
    public Basis Wanted()
    {
        var notice = notices.Current;
        var (index, source) = configurations.Latest;
        return new Basis(
            source, notice, notice.LetsCount(index) ? source : source.Without(selfId));
    }

    /// <summary>The engine uses this from now on.</summary>
    public void Use(Basis basis) => Volatile.Write(ref _basis, basis);

    /// <summary>Members, and what they follow from.</summary>
    /// <param name="Source">The configuration in the log.</param>
    /// <param name="Notice">What this node was told of its own membership.</param>
    /// <param name="Members">The members to count.</param>
    internal sealed record Basis(
        Configuration Source, MembershipNotice Notice, Configuration Members);
}

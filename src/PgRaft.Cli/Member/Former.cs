// What an adoption keeps in its journal.
// Threading: immutable. Failure: none.
namespace PgRaft.Cli.Member;

internal enum FormerRole
{
    /// <summary>A primary without pgraft.</summary>
    Primary,

    /// <summary>A standby without pgraft.</summary>
    Standby,

    /// <summary>A member of a cluster that was set up by hand.</summary>
    Member,
}

/// <summary>What a server was before its adoption.</summary>
internal sealed record Former(FormerRole Role)
{
    /// <summary>A member's pgraft.data_dir.</summary>
    public string? RaftDirectory { get; init; }

    /// <summary>The member was the primary, and gets that role back at the end.</summary>
    public bool WasPrimary { get; init; }

    /// <summary>A standby's slot on the primary.</summary>
    public string? Slot { get; init; }

    /// <summary>The lines of a standby's postgresql.auto.conf that named its primary.</summary>
    public string? Upstream { get; set; }
}

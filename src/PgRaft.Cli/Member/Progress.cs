// The operation that runs on this server, or has run last: how far it has come, and what it has to
// remember in order to continue or to be undone.
// Threading: one thread. Failure: none.
using System.Text.Json.Serialization;

namespace PgRaft.Cli.Member;

/// <summary>What the data directory contained before.</summary>
/// <param name="Aside">Where that data is moved.</param>
/// <param name="SystemId">The system identifier of that data, or null if it could not be
/// read.</param>
/// <param name="IsUnused">The data is as initdb has left it, and is deleted at the end.</param>
/// <param name="WasMember">The data was a member's. Without pgraft's settings it might start as a
/// second primary.</param>
internal sealed record OldData(string Aside, string? SystemId, bool IsUnused, bool WasMember);

internal sealed record Progress
{
    /// <summary>The stage before any step is complete. Every operation begins with it.</summary>
    public const string Preparing = "Preparing";

    /// <summary>The stage after the last step.</summary>
    public const string Done = "Done";

    public required string Verb { get; init; }

    /// <summary>The name of the step that was begun last. Those before it are complete.</summary>
    public string Stage { get; set; } = Preparing;

    public bool WasRunning { get; init; }

    /// <summary>The member that was last asked.</summary>
    public Endpoint? Contact { get; set; }

    public OldData? Old { get; init; }

    /// <summary>The name of the directory, in the data directory, that the copy goes to.</summary>
    public string? Copy { get; set; }

    /// <summary>The number in the names of the copy's directories for WAL and tablespaces that lie
    /// elsewhere.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public int? CopyNumber { get; set; }

    /// <summary>Only an adoption has this.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public Former? Former { get; init; }

    /// <summary>The lines that pgraft.conf has taken over from postgresql.auto.conf.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Altered { get; set; }

    /// <summary>In a removal: the server continues as a primary without pgraft.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsLastMember { get; init; }

    /// <summary>In a removal: the user's preloaded libraries, which the server keeps.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string[]? Libraries { get; set; }

    /// <summary>In a join: the data stays, and is rewound if it has to be.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsRewind { get; init; }

    /// <summary>In a restore, or a recovery on a read replica: the old servers.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public Dictionary<int, Endpoint>? OldServers { get; init; }

    /// <summary>Only a restore has this.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public RestoreProgress? Restore { get; set; }

    /// <summary>Only an upgrade has this, in a journal of its own.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public UpgradeProgress? Upgrade { get; init; }

    /// <summary>In a move: the member at its new address.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public LocalMember? Moved { get; init; }

    /// <summary>The command that continues it.</summary>
    public string Command =>
        Upgrade?.Command() ?? (Verb == "remove" ? "pgraft remove --here" : $"pgraft {Verb}");

    public bool IsDone => Stage == Done;
}

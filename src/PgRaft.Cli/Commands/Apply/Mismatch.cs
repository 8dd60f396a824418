// One difference between the cluster and its file, and what can be done about it.
// Threading: immutable. Failure: none.
using System.Text.Json.Serialization;
using Npgsql;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

/// <summary>They are carried out in this order, so that the slow ones hold up no others.</summary>
internal enum Remedy
{
    None,
    LoadLogins,
    Set,
    Restart,
    SetUpBackups,
}

/// <param name="Name">A setting, or a key of the file.</param>
/// <param name="Text">What differs.</param>
/// <param name="Reason">Why it stays so, or null if nothing has been tried yet.</param>
/// <param name="IsRefused">The file has a mistake, so waiting does not help.</param>
/// <param name="IsByHand">The cluster was as the file says, and was changed afterwards.</param>
internal sealed record Mismatch(
    string Name, string Text, string? Reason = null, bool IsRefused = false, bool IsByHand = false)
{
    private const int MostReasonBytes = 800;

    // The server says this of one call, but the other settings are then sent without the wrong one.
    private const string OfOneCall = "No other setting was changed either. ";

    [JsonIgnore]
    public Remedy Remedy { get; init; }

    /// <summary>What <see cref="Remedy.Set"/> sets. Null unsets.</summary>
    [JsonIgnore]
    public string? Value { get; init; }

    public override string ToString() => $"{Name}: {Text}{(Reason is null ? "" : $"; {Reason}")}";

    public bool IsLike(Mismatch other) => (Name, Text) == (other.Name, other.Text);

    public Mismatch Failed(CommandException failure) => this with
    {
        Remedy = Remedy.None,
        Reason = Words.OneLine(
            string.Join(". ", new[] { failure.Message, failure.Detail, failure.Hint }
                .OfType<string>().Select(sentence => sentence.Replace(OfOneCall, "").TrimEnd('.'))),
            MostReasonBytes),

        // The leader also refuses these two while the cluster has too few servers for them.
        IsRefused = failure
            is { Code: ExitCode.Usage } or { SqlState: PostgresErrorCodes.UndefinedObject }
            && !(failure.SqlState is not null && Name is "mode" or "standbys"),
    };

    /// <summary>Withholds the remedy if there is a reason.</summary>
    public Mismatch Unless(string? reason) =>
        reason is null ? this : this with { Remedy = Remedy.None, Reason = reason };

    public Mismatch ByHand(bool isSo) => !isSo || Remedy == Remedy.None ? this
        : Unless("it was changed by hand, and stays until that part of the file changes") with
        {
            IsByHand = true,
        };
}

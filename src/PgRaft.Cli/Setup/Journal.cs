// The file setup.json: what an init, a join or a reinit is about, and how far it has come. A stage
// is written before its work begins, and that work can be repeated. So the same command continues
// after any interruption, and "pgraft undo" knows what to take back.
// Threading: one process, by a lock. Failure: a file that cannot be read is never taken for none.
using System.Text.Json;
using System.Text.Json.Serialization;
using PgRaft.Cli.Host;
using PgRaft.Cli.Input;

namespace PgRaft.Cli.Setup;

internal enum Stage
{
    /// <summary>Secrets, and setting old data aside; for init also settings and the restart.
    /// </summary>
    Preparing,

    Copying,

    /// <summary>The complete copy moves into the data directory.</summary>
    Placing,

    Starting,

    /// <summary>From here on the server may be a member.</summary>
    Adding,

    Done,
}

/// <summary>What the data directory had before.</summary>
/// <param name="Aside">Where it is moved.</param>
/// <param name="SystemId">Null = it could not be read.</param>
/// <param name="IsUnused">It is as initdb has left it, and is deleted in the end.</param>
/// <param name="WasMember">Without pgraft's settings it might start as a second primary.</param>
internal sealed record OldData(string Aside, string? SystemId, bool IsUnused, bool WasMember);

internal sealed record Journal
{
    /// <summary>init, join or reinit.</summary>
    public required string Verb { get; set; }

    public Stage Stage { get; set; }

    public required string Cluster { get; init; }

    public required string SystemId { get; init; }

    public required int Major { get; init; }

    public required Member Member { get; set; }

    public required Launch Launch { get; set; }

    public bool WasRunning { get; set; }

    /// <summary>The lines for pg_hba.conf.</summary>
    public required string[] Rules { get; init; }

    /// <summary>The member that a join has last asked.</summary>
    public Endpoint? Contact { get; set; }

    public OldData? Old { get; set; }

    /// <summary>The name of the directory, in the data directory, that the copy goes to.</summary>
    public string? Copy { get; set; }

    public static Journal? Read(LocalServer server)
    {
        string path = PathOf(server);
        try
        {
            return !File.Exists(path) ? null
                : JsonSerializer.Deserialize(File.ReadAllText(path), SetupJson.Default.Journal)
                    is { } journal && journal.HasOwnPaths(server) ? journal
                : throw new JsonException("It names directories that are not this server's.");
        }
        catch (JsonException e)
        {
            throw new CommandException(
                ExitCode.Failed, $"\"{path}\" is damaged",
                "A member runs without it. To join again, remove the member and that directory.",
                e.Message);
        }
    }

    public static string PathOf(LocalServer server) => $"{server.Home}/setup.json";

    public void Enter(Stage stage, LocalServer server)
    {
        Stage = stage;
        Files.Write(
            PathOf(server), JsonSerializer.Serialize(this, SetupJson.Default.Journal) + "\n");
    }

    /// <summary>A command that is run again must ask for nothing else.</summary>
    public void RequireSame(string verb, SetupOptions options)
    {
        (string Option, object? Given, object? Begun)[] choices =
        [
            ("--name", options.Name, Cluster), ("--address", options.Address, Member.Address),
            ("--zone", options.Zone, Member.Zone), ("--port", options.Port, Member.Port),
            ("--raft-port", options.RaftPort, Member.RaftPort),
            ("--replica", verb == "join" ? options.IsReplica : null, Member.IsReplica),
            ("--delay", options.DelayMs, Member.DelayMs),
            ("--ca-file", options.AuthorityFile, Member.AuthorityFile),
            ("--cert-file", options.CertificateFile, Member.CertificateFile),
            ("--key-file", options.KeyFile, Member.KeyFile),
            (
                "--allow",
                options.Networks is []
                    ? null
                    : string.Join('\n', ClusterRoles.RulesFor(options.Networks)),
                string.Join('\n', Rules)),
        ];
        string? other = choices.FirstOrDefault(c => c.Given?.Equals(c.Begun) == false).Option;
        if (Stage == Stage.Done && other is not null)
        {
            throw new CommandException(
                ExitCode.Refused, $"this server was set up already, with another {other}",
                "Its settings are in pgraft.conf and pg_hba.conf.");
        }

        if (Stage != Stage.Done && (verb != Verb || other is not null))
        {
            throw new CommandException(
                ExitCode.Refused,
                $"\"pgraft {Verb}\"{(other is null ? "" : $" with another {other}")} "
                    + "has not finished",
                "Run it again as it was, or take it back with \"pgraft undo\".");
        }
    }

    /// <summary>Runs the remaining stages; a failure says how to go on.</summary>
    public void Complete(LocalServer server, Action stages)
    {
        try
        {
            stages();
            Enter(Stage.Done, server);
        }
        catch (Exception e)
        {
            throw CommandException.From(e).With(
                ExitCode.Unfinished,
                "Run the same command again to continue" + (Undo.IsTooLate(this)
                    ? "."
                    : ", or \"pgraft undo\" to take it back."));
        }
    }

    // These are renamed and deleted.
    private bool HasOwnPaths(LocalServer server)
    {
        static bool Fits(string? path, string start) => path is null
            || (path.StartsWith(start, StringComparison.Ordinal)
                && !path[start.Length..].Contains('/'));

        return Fits(Copy, DataCopy.PartialName) && Fits(Old?.Aside, server.Data + DataCopy.OldName);
    }
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, WriteIndented = true,
    UseStringEnumConverter = true, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, IgnoreReadOnlyProperties = true)]
[JsonSerializable(typeof(Journal))]
[JsonSerializable(typeof(Enrollment))]
internal sealed partial class SetupJson : JsonSerializerContext;

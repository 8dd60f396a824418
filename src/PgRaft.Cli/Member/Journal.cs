// The file setup.json: the membership and the progress of an operation, as one JSON object, so that
// both change in one write.
// Threading: one process, by a lock. Failure: a file that cannot be read is never mistaken for a
// missing one.
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

internal sealed record Journal(LocalServer Server, Membership Membership, Progress Progress)
{
    public static Journal? Read(LocalServer server)
    {
        if (Files.TryRead(PathOf(server)) is not { } text)
        {
            return null;
        }

        try
        {
            return JsonSerializer.Deserialize(text, SetupJson.Default.Membership) is { } membership
                && JsonSerializer.Deserialize(text, SetupJson.Default.Progress) is { } progress
                && DataNames.HasOwnPaths(server, progress)
                    ? new(server, membership, progress)
                    : throw new JsonException("It names directories that are not this server's.");
        }
        catch (JsonException e)
        {
            throw new CommandException(
                ExitCode.Failed, $"\"{PathOf(server)}\" is damaged",
                "A member runs without it. To join again, remove the member and that directory.",
                e.Message);
        }
    }

    /// <summary>For a command that works only on a server of the program.</summary>
    /// <param name="server">This host's.</param>
    /// <param name="page">The page that says how to do the same by hand, if there is one.</param>
    public static Journal Require(LocalServer server, string? page = null) =>
        Read(server) ?? throw NotSetUp(page);

    public static CommandException NotSetUp(string? page = null) => new(
        ExitCode.Refused, "this server was not set up by \"pgraft init\" or \"pgraft join\"",
        page is null
            ? "\"pgraft adopt\" takes over a cluster that was set up by hand."
            : $"Run this on a server's host. For a cluster that was set up by hand, see {page}.");

    public static string PathOf(LocalServer server) => $"{server.Home}/{MemberFiles.Journal}";

    public CommandException IsTooLate() => new(
        ExitCode.Refused,
        $"this server is node {Membership.Member.NodeId} of {Membership.Cluster}",
        Progress.IsDone
            ? "\"pgraft remove\" takes a member out of its cluster."
            : $"Run \"{Progress.Command}\" again to finish.");

    public void Enter(string stage)
    {
        Progress.Stage = stage;
        if (Progress.IsDone)
        {
            // The environment is dropped, because it may contain the credentials of an archive.
            Membership.Launch = Membership.Launch with { Environment = [] };
        }

        Save();
    }

    public void Save()
    {
        var all = (JsonObject)JsonSerializer.SerializeToNode(Progress, SetupJson.Default.Progress)!;
        foreach (var (name, value) in
            (JsonObject)JsonSerializer.SerializeToNode(Membership, SetupJson.Default.Membership)!)
        {
            all[name] = value?.DeepClone();
        }

        Files.Write(PathOf(Server), all.ToJsonString(SetupJson.Default.Options) + "\n");
    }

    /// <summary>An operation that keeps the data checks here that the data still belongs to this
    /// member.</summary>
    public void RequireOwnData()
    {
        if (Installation.Find(Server, Membership.Major).SystemId(Server.Data)
            != Membership.SystemId)
        {
            throw new CommandException(
                ExitCode.Refused, $"\"{Server.Home}\" belongs to another database",
                "If that is gone, delete this directory.");
        }
    }

    /// <summary>A command that is run again must have the same options as before.</summary>
    /// <param name="verb">The command.</param>
    /// <param name="options">Its options.</param>
    /// <param name="isReplica">It is null if the command has no such choice.</param>
    public void RequireSame(string verb, SetupOptions options, bool? isReplica = null)
    {
        string? other = Membership.FindOtherOption(options, isReplica);
        if (Progress.IsDone && other is not null)
        {
            throw new CommandException(
                ExitCode.Refused, $"this server was set up already, with another {other}",
                "Its settings are in pgraft.conf and pg_hba.conf.");
        }

        if (!Progress.IsDone && (verb != Progress.Verb || other is not null))
        {
            throw new CommandException(
                ExitCode.Refused,
                $"\"pgraft {Progress.Verb}\"{(other is null ? "" : $" with another {other}")} "
                    + "has not finished",
                "Run it again with the same options. \"pgraft status\" shows any other way out.");
        }
    }
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, WriteIndented = true,
    UseStringEnumConverter = true, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, IgnoreReadOnlyProperties = true)]
[JsonSerializable(typeof(Membership))]
[JsonSerializable(typeof(Progress))]
[JsonSerializable(typeof(Enrollment))]
internal sealed partial class SetupJson : JsonSerializerContext;

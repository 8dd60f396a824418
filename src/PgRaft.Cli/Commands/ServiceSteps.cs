// The one join and the one removal of witnesses and poolers. WitnessSetup and PoolerSetup add what
// differs: their files, and how the cluster admits them.
// Threading: one thread, within a Turn. Failure: CommandException; the same command continues.
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class ServiceSteps(
    OwnService service, SetupOptions options, LocalServer own, Output output)
{
    public void RequireEmpty(string what, params string[] leftovers)
    {
        if (Files.List(own.Home).Select(Path.GetFileName).Except([MemberFiles.Lock, .. leftovers])
            .Any())
        {
            throw new CommandException(
                ExitCode.Refused, $"\"{own.Home}\" is not empty, and no {what}",
                OwnService.In(own.Home) == service
                    ? $"It has a {service.Verb} of another cluster, or from before a restore. Run "
                        + "\"pgraft remove --here\" first, or name another directory with -D."
                    : "Name another directory with -D.");
        }
    }

    public void Join(int port, Action prepare, Action admit)
    {
        string log = "its log";
        Runner.Complete(
            output,
            new(Progress.Preparing, prepare),
            new("Starting", () =>
                log = service.IsRunning(own) ? log : service.Start(own, port, output)),
            new("Adding", admit) { Advice = () => $"See {log}, and run the same command again." });
    }

    /// <summary>Only named files are deleted. The settings go last, because they mark the directory
    /// as the service's, which lets an interrupted removal continue.</summary>
    public ExitCode Remove(JsonNode? name, string? port, Action leave, params string[] files)
    {
        string verb = service.Verb;
        Runner.Complete(
            output,
            new("Stopping", () => service.Remove(own, port, options.StallLimit, output)),
            new("Leaving", leave),
            new("Cleaning", () => Array.ForEach(
                [.. files, $"{verb}.log", $"{verb}.pid", $"{verb}.conf"],
                file => Files.Delete($"{own.Home}/{file}"))));
        output.Result(
            new JsonObject { ["removed"] = name }, $"The {verb} is removed from this host.");
        return ExitCode.Done;
    }
}

// pgraft remove --here on a witness's host: stops the witness, and deletes its unit and its files.
// A witness has no password for the database, so a server has to take it out of the cluster first.
// Threading: one thread. Failure: CommandException; the same command continues.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal static class WitnessRemoval
{
    // Nothing else in the directory is deleted. The settings go last, because they mark the
    // directory as a witness's, which lets an interrupted removal continue.
    private static readonly string[] OwnFiles =
        ["cluster.conf", "witness.log", "witness.pid", "witness.conf"];

    public static ExitCode Run(SetupOptions options, LocalServer witness, Output output)
    {
        var settings = new WitnessSettings(witness).ReadOwn();
        string id = settings.GetValueOrDefault("pgraft.node_id", "1");
        string advice = $"Run \"pgraft remove {id}\" on a server's host";
        using var turn = OperationTable.ServiceLeaving.Begin(witness, output, options);
        bool isRunning = OwnService.Witness.IsRunning(witness);
        bool? isMember = null;
        Wait.WhileRefused(output, () => isMember is null, () =>
        {
            if (isRunning && (isMember = CoreSocket.IsMember(witness.RaftDirectory)) is not false)
            {
                throw new CommandException(
                    ExitCode.Refused,
                    $"this witness is node {id}, and has not heard of its removal",
                    $"{advice} first. If the cluster is gone, stop the witness first.");
            }
        });

        if (!isRunning)
        {
            output.Step("Warning", $"the witness is down, and may still be a member. {advice}.");
        }

        output.Confirm($"Delete the witness in {witness.Home}?", options.IsConfirmed);
        OwnService.Witness.Remove(
            witness, settings.GetValueOrDefault("pgraft.port"), options.StallLimit, output);
        SetupLock.Clear(witness);
        Array.ForEach(OwnFiles, name => Files.Delete($"{witness.Home}/{name}"));
        output.Result(
            new JsonObject { ["removed"] = int.TryParse(id, out int number) ? number : null },
            "The witness is removed from this host.");
        return ExitCode.Done;
    }
}

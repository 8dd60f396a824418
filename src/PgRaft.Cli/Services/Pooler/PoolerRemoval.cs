// pgraft remove --here on a pooler's host: stops the pooler, drops its role, and deletes its unit
// and files.
// Threading: one thread. Failure: CommandException; the same command continues. If no primary
// answers, the role stays, and a warning says how to remove it.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal static class PoolerRemoval
{
    // Nothing else in the directory is deleted. The settings go last, because they mark the
    // directory as a pooler's, which lets an interrupted removal continue.
    private static readonly string[] OwnFiles =
    [
        PgBouncerFiles.Users, PgBouncerFiles.Main, PgBouncerFiles.Local, PgBouncerFiles.Authorities,
        PgBouncerFiles.Certificate, PgBouncerFiles.Key, ClusterWatch.FileName, "pooler.log",
        "pooler.pid", PoolerSettings.FileName,
    ];

    public static ExitCode Run(SetupOptions options, LocalServer pooler, Output output)
    {
        var settings = PoolerSettings.Read(pooler.Home);
        using var turn = OperationTable.ServiceLeaving.Begin(pooler, output, options);
        output.Confirm(
            $"Disconnect the clients of {settings.Endpoint}, and delete this pooler?",
            options.IsConfirmed);
        OwnService.Pooler.Remove(pooler, $"{settings.Port}", options.StallLimit, output);
        if (!ClusterWatch.ReadServers(pooler.Home).Values.Any(server => Leave(settings, server)))
        {
            output.Step(
                "Warning", "no primary has accepted this pooler. If \"pgraft status\" still shows "
                    + $"it, run \"pgraft remove {settings.Name}\" on a server's host.");
        }

        Files.Delete($"{pooler.Home}/.s.PGSQL.{settings.Port}");
        Array.ForEach(OwnFiles, name => Files.Delete($"{pooler.Home}/{name}"));
        output.Result(
            new JsonObject { ["removed"] = settings.Name },
            "The pooler is removed from this host.");
        return ExitCode.Done;
    }

    // Asks one server to drop the pooler's role. Only the primary can do that.
    private static bool Leave(PoolerSettings settings, Endpoint server)
    {
        try
        {
            using var session = settings.Open(server, Session.Brief);
            session.AllowWrites();
            return session.IsTrue("pgraft.remove_pooler($1)", settings.Name);
        }
        catch (CommandException)
        {
            return false;
        }
    }
}

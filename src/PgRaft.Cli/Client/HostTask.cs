// Has another server's host do one of the program's tasks (HostTasks.cs), through
// pgraft.run_task().
//
// The members' login authenticates both sides. A server may log the request, so a secret in it must
// be encrypted. A long task runs apart from the session, and its answer is fetched by short calls:
// one long statement would keep VACUUM from its work, and the task would end with the connection.
// Threading: blocks the caller. Failure: the task's own CommandException.
namespace PgRaft.Cli.Client;

internal static class HostTask
{
    /// <summary>This task waits some seconds for the answer of a long one. Its own answer is empty
    /// while that runs.</summary>
    public const string Await = "await";

    public static string Run(Session server, string task, string request) =>
        server.MayCall("pgraft.run_task")
            ? server.Execute("SELECT pgraft.run_task($1::text, $2::text)", task, request)!
            : throw new CommandException(
                ExitCode.Refused, "other hosts can be asked only with the extension's version 1.4",
                $"Run this on {server.Server.Host}. Or finish the upgrade, and run ALTER EXTENSION "
                    + "pgraft UPDATE.");

    /// <summary>The task's own time limit ends the wait.</summary>
    public static string RunLong(Session server, string task, string request)
    {
        string ticket = Run(server, task, request);
        while (true)
        {
            if (Run(server, Await, ticket) is [_, ..] answer)
            {
                return answer;
            }
        }
    }
}

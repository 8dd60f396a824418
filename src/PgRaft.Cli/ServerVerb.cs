// The verb that only the shim runs. "pgraft for-server 1 check" asks whether the data could be
// replaced, and "pgraft for-server 1 rejoin" carries out the task. Both print a refusal, if any.
// "pgraft for-server 1 inspect" records what the databases need and this host lacks.
//
// The 1 is the version of this interface. A running server keeps its library when a package is
// upgraded, so a later release must still answer "1 check".
// Threading: one thread. Failure: a status other than 0; the postmaster runs it again.
using PgRaft.Cli.Commands;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;

namespace PgRaft.Cli;

internal static class ServerVerb
{
    private const int StandardOutput = 1;

    public static ExitCode Run()
    {
        try
        {
            string[] words = RawText.Words(RawText.Decode(Files.ReadBytes("/proc/self/cmdline")));
            var settings = new TaskSettings(words);
            if (words is [_, _, "1", var task, ..] && task is "inspect" or RotatingHost.Task
                or BackupUpkeep.BackUpTask or BackupUpkeep.TryTask)
            {
                return RunBesideServer(task, settings);
            }

            if (words is [_, _, "1", HostTrial.TryTask or HostTrial.SaveTask, ..])
            {
                return HostTrial.Run(words[3], Libc.RealPath(settings.Data), settings.Major);
            }

            string? refusal = words switch
            {
                [_, _, "1", "check", ..] => new Layout(settings, new(settings)).FindObstacle(),
                [_, _, "1", "rejoin", ..] => new RejoinTask(settings).Run(),
                _ => throw new IOException(
                    "this program is of another release than the server's library"),
            };
            Libc.WriteAll(
                StandardOutput, RawText.Encode(ServerLog.OneLine(refusal ?? "")), "output");
            return ExitCode.Done;
        }
        catch (OperationCanceledException)
        {
            return ExitCode.Unfinished;
        }
        catch (Exception e)
        {
            ServerLog.Write(
                e is IOException or CommandException ? e.Message : $"internal error: {e}");
            return ExitCode.Failed;
        }
    }

    private static ExitCode RunBesideServer(string task, TaskSettings settings)
    {
        string data = Libc.RealPath(settings.Data);
        var server = new LocalServer(data, data);
        var backups = new BackupUpkeep(server);
        var rotation = new RotatingHost(server, new Output(isJson: false));
        if (task == RotatingHost.Task)
        {
            return rotation.Answer(Console.In.ReadToEnd());
        }

        if (task != "inspect")
        {
            return task == BackupUpkeep.BackUpTask ? backups.BackUp() : backups.TryRepository();
        }

        string figures = "";
        ServerLog.Try(rotation.FollowPassword);
        ServerLog.Try(() => figures = backups.Keep(mayBackUp: true));
        new StateCopy(server).Keep(new Output(isJson: false));
        return new HostNeeds(server).Record(settings.MemberDirectory, figures)
            ? ExitCode.Done
            : ExitCode.Unavailable;
    }
}

// The tasks that a member can ask of this host (Client/HostTask.cs). A backend starts the program
// with the task's name, gives it the request as standard input, and returns what it prints.
// Threading: a process for each call, and a second one for a long task. Failure: the exit code,
// with a line for the message, one for the hint, and then the detail (shim/sql/jobs.c).
using System.Text;
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;

namespace PgRaft.Cli;

internal sealed class HostTasks(LocalServer server, TaskSettings settings)
{
    /// <summary>The word of "for-server" for the process of a long task.</summary>
    public const string LongTask = "long-task";

    private const int AwaitMs = 5000;

    private static readonly TimeSpan Minute = TimeSpan.FromMinutes(1);

    private readonly Output _output = new(isJson: false);

    /// <param name="Limit">The task is ended after this time.</param>
    /// <param name="Work">Turns the request into the answer.</param>
    /// <param name="IsLong">The caller gets a ticket at once, for which it fetches the answer. That
    /// must not be empty.</param>
    private sealed record Row(TimeSpan Limit, Func<string, string> Work, bool IsLong = false)
    {
        /// <summary>The answer at the time limit. Without one, the task has failed then.</summary>
        public string? Overdue { get; init; }
    }

    private string Answers => $"{server.Home}/{MemberFiles.Tasks}";

    public ExitCode Answer(string request)
    {
        var result = ExitCode.Failed;
        Do(request, mayDetach: true, (code, text) =>
        {
            result = code;
            Libc.WriteAll(1, Encoding.UTF8.GetBytes(text), "the answer");
        });
        return result;
    }

    public ExitCode AnswerLater(string request)
    {
        Detached.Leave();
        Do(request, mayDetach: false, (code, text) =>
            Files.WritePrivate($"{Answers}/{Environment.ProcessId}", $"{(int)code}{text}"));
        return ExitCode.Done;
    }

    /// <summary>Answers a function of the extension's version 1.3, which reads a file.</summary>
    public ExitCode AnswerInFile(string name, string request)
    {
        var (file, answer) = name switch
        {
            BackupUpkeep.TryTask => ($"{MemberFiles.PgBackRest}/problem", RowOf(name).Work("")),
            RotatingHost.Task => (
                $"{MemberFiles.Rotation}/answer",
                new RotatingHost(server, _output).Answer(request)),
            _ => ("upgrade.problem", RowOf(name).Work($"{settings.Major}")),
        };
        Files.CreateDirectory(Libc.ParentOf($"{server.Home}/{file}"));
        Files.WritePrivate($"{server.Home}/{file}", answer);
        return ExitCode.Done;
    }

    private static int NumberOf(string request) => int.TryParse(request, out int number)
        ? number
        : throw new CommandException(ExitCode.Usage, "the task's request must be a number");

    private Row RowOf(string name) => name switch
    {
        HostTask.Await => new(Minute, ticket => Await(NumberOf(ticket))),

        // The limit is below the caller's, who would otherwise blame the server.
        BackupUpkeep.TryTask => new(Minute / 2, _ => new BackupUpkeep(server).TryRepository())
        {
            Overdue = "the repository has not answered within 30 s",
        },
        BackupSetup.StoreTask =>
            new(10 * Minute, new BackupSetup(server, _output).Store, IsLong: true),
        PlanTrial.Task => new(PlanTrial.Limit, new PlanTrial(server, _output).Answer),
        BackupRun.ExpireTask => new(BackupRun.Limit, new BackupRun(server).Expire, IsLong: true),
        BackupRun.Task => new(BackupRun.Limit, new BackupRun(server).Make, IsLong: true),
        BackupEnd.IdleTask => new(Minute, new BackupEnd(server, _output).RequireIdle, IsLong: true),
        RunningBackup.VersionTask => new(Minute / 2, _ => new RunningBackup(server).TellVersion()),
        HostNeeds.DamageTask =>
            new(Minute, _ => new HostNeeds(server).FindDamage(settings.MemberDirectory)),
        SiteHost.Task => new(Minute, new SiteHost(server, _output).Answer),
        ReportedHost.Task => new(Minute, request => ReportedHost.Answer(server, request)),
        "seal-plan" => new(Minute, row => PlanRecord.TextOfRow(row, PlanKeys.In(server.Home))),
        RotatingHost.Task => new(5 * Minute, AdvanceRotation),
        HostTrial.TryTask or HostTrial.SaveTask =>
            new(TimeSpan.FromDays(1), request => PrepareUpgrade(name, request.Split(' ', 2))),
        FollowingServer.Task => new(Minute, request => FollowingServer.Start(server.Data, request)),
        FollowingServer.WithdrawTask => new(Minute, id => FollowingServer.Withdraw(server, id)),
        LentPassword.KeyTask => new(5 * Minute, _ => LentPassword.OfferKey(server)),
        _ => throw new CommandException(
            ExitCode.Usage, $"the program on this host has no task \"{name}\"",
            "Install the same release of pgraft on all hosts."),
    };

    private void Do(string request, bool mayDetach, Action<ExitCode, string> answer)
    {
        // At the limit the task's programs are ended, and their failure is no second answer.
        int answers = 0;
        void Tell(ExitCode code, string text)
        {
            if (Interlocked.Increment(ref answers) == 1)
            {
                answer(code, text);
            }
        }

        void Fail(CommandException e) => Tell(
            e.Code,
            $"{ServerLog.OneLine(e.Message)}\n{ServerLog.OneLine(e.Hint ?? "")}\n{e.Detail}");

        try
        {
            var row = RowOf(settings.Name);
            using var limit = row.Overdue is { } overdue
                ? Detached.EndAfter(row.Limit, _ => Tell(ExitCode.Done, overdue), ExitCode.Done)
                : Detached.EndAfter(row.Limit, Fail);
            Tell(ExitCode.Done, row.IsLong && mayDetach ? Detach(request) : row.Work(request));
        }
        catch (Exception e)
        {
            Fail(CommandException.From(e));
        }
    }

    // The ticket is the process id. The process begins when it has its request, and by then an
    // earlier answer with that number is gone.
    private string Detach(string request)
    {
        Files.CreateDirectory(Answers);
        using var task = Detached.Start(LongTask, settings.Name, server, settings.MemberDirectory);
        Files.Delete($"{Answers}/{task.Id}");
        task.StandardInput.Write(request);
        task.StandardInput.Close();
        return $"{task.Id}";
    }

    private string Await(int ticket)
    {
        for (long endMs = Environment.TickCount64 + AwaitMs; Environment.TickCount64 < endMs;)
        {
            // The process is looked for first, because it writes its answer before it ends.
            bool isRunning = Directory.Exists($"{Processes.DirectoryOf(ticket)}/.");
            if (Files.TryRead($"{Answers}/{ticket}") is [var code, .. var text])
            {
                Files.Delete($"{Answers}/{ticket}");
                return code != '0' && text.Split('\n', 3) is [var message, var hint, var detail]
                    ? throw new CommandException((ExitCode)(code - '0'), message, hint, detail)
                    : text;
            }

            Wait.Pause(isRunning ? TimeSpan.FromMilliseconds(50) : throw new CommandException(
                ExitCode.Unfinished, "the task has ended without an answer",
                "See the log of the primary."));
        }

        return "";
    }

    // The request is the new major version, and perhaps a password for this task.
    private string PrepareUpgrade(string task, string[] request)
    {
        if (request is [_, var envelope])
        {
            LentPassword.Take(server, envelope);
        }

        return HostTrial.Run(task, server.Data, NumberOf(request[0]));
    }

    // From the first stage on, this host must notice the new password by itself.
    private string AdvanceRotation(string request)
    {
        string answer = new RotatingHost(server, _output).Answer(request);
        using var files = new JobFiles(settings.MemberDirectory);
        new JobRunner(server, files, JobTable.Of(server, files, ScheduledDrill.RunOn))
            .Start(JobTable.Password);
        return answer;
    }
}

// Runs programs for the postmaster's task, and sees its requests to stop.
//
// The postmaster has made this process the leader of a group that ends with the postmaster, and has
// blocked SIGTERM in it. So a request to stop stays pending, and is acted on only where the work
// can be left without a loss.
// Threading: one thread. Failure: ToolException; OperationCanceledException for a stop.
using System.Runtime.InteropServices;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using static PgRaft.Cli.Host.Libc;

namespace PgRaft.Cli.Data;

internal sealed class TaskRunner(string binDirectory, TaskProgress progress) : IToolRunner
{
    private const int SignalKill = 9;
    private const int SignalPipe = 13;
    private const int SignalTerminate = 15;
    private const short SetDefaultsAndMask = 4 | 8;
    private const int NoHang = 1;
    private const int PollMs = 20;

    // So many words are larger than a sigset_t, a posix_spawnattr_t or a
    // posix_spawn_file_actions_t.
    private const int OpaqueWords = 64;

    private readonly byte[] _lockFile = Files.ReadBytes(LocalServer.LockName);

    private readonly string[] _environment =
        RawText.Words(RawText.Decode(Files.ReadBytes("/proc/self/environ")));

    private bool _hasSpareLockFile;

    private static bool IsStopPending
    {
        get
        {
            ulong[] pending = new ulong[OpaqueWords];
            return sigpending(pending) == 0 && (pending[0] & BitOf(SignalTerminate)) != 0;
        }
    }

    public static void ThrowIfStopped()
    {
        if (IsStopPending)
        {
            throw new OperationCanceledException();
        }
    }

    public static void Pause(int seconds)
    {
        for (int waited = 0; waited < seconds * 1000; waited += PollMs)
        {
            ThrowIfStopped();
            _ = poll([], 0, PollMs);
        }
    }

    public string Run(Tool tool)
    {
        var files = new List<int>();
        int Opened(int file)
        {
            files.Add(file >= 0 ? file : throw Failure("start", tool.Name));
            return file;
        }

        try
        {
            int[] pipe = new int[2];
            int messages = Opened(pipe2(pipe, CloseOnExec) == 0 ? pipe[0] : -1);
            int errors = Opened(pipe[1]);
            int output = tool.HasAnswer ? Opened(InMemory("output", isInherited: false)) : errors;
            if (tool.Service is not null)
            {
                int service = Opened(InMemory("service", isInherited: true));
                WriteAll(service, RawText.Encode(tool.Service), "service");
                string variable = $"PGSERVICEFILE=/proc/self/fd/{service}";
                tool = tool with { Environment = [.. tool.Environment, variable] };
            }

            if (tool.Name == "postgres")
            {
                PrepareLockFile();
            }

            int child = Spawn(tool, output, errors);
            files.Remove(errors);
            _ = close(errors);
            string said = Await(tool, child, messages);
            return tool.HasAnswer && lseek(output, 0, 0) == 0
                ? RawText.Decode(ReadRest(output, tool.Name))
                    + (tool.AnswersWithWarnings ? said : "")
                : "";
        }
        finally
        {
            files.ForEach(file => _ = close(file));
        }
    }

    private static ulong BitOf(int signal) => 1UL << (signal - 1);

    private static int InMemory(string name, bool isInherited) =>
        memfd_create(RawText.Terminated($"pgraft {name}"), isInherited ? 0 : 1);

    private static nint[] Allocate(IEnumerable<string> words) =>
    [
        .. words.Select(RawText.Terminated).Select(bytes =>
        {
            nint word = Marshal.AllocHGlobal(bytes.Length);
            Marshal.Copy(bytes, 0, word, bytes.Length);
            return word;
        }),
        0,
    ];

    private int Spawn(Tool tool, int output, int errors)
    {
        string path = tool.Path ?? $"{binDirectory}/{tool.Name}";
        nint[] arguments = Allocate([path, .. tool.Arguments]);
        nint[] environment = Allocate(tool.Environment.Concat(_environment)
            .DistinctBy(v => v.Split('=')[0]).Where(v => v.Contains('=')));
        var (actions, attributes) = (new ulong[OpaqueWords], new ulong[OpaqueWords]);

        // The child gets the default for SIGPIPE, which .NET ignores, and the empty signal mask of
        // new attributes.
        ulong[] ignored = new ulong[OpaqueWords];
        ignored[0] = BitOf(SignalPipe);
        int child = 0;
        int error = posix_spawnattr_init(attributes) | posix_spawn_file_actions_init(actions)
            | posix_spawnattr_setsigdefault(attributes, ignored)
            | posix_spawnattr_setflags(attributes, SetDefaultsAndMask)
            | posix_spawn_file_actions_adddup2(actions, output, 1)
            | posix_spawn_file_actions_adddup2(actions, errors, 2);
        error = error != 0 ? error : posix_spawn(
            out child, RawText.Terminated(path), actions, attributes, arguments, environment);
        _ = posix_spawn_file_actions_destroy(actions);
        Array.ForEach([.. arguments, .. environment], Marshal.FreeHGlobal);
        return error == 0 ? child : throw new IOException(
            $"could not execute \"{path}\": {Marshal.GetPInvokeErrorMessage(error)}");
    }

    private string Await(Tool tool, int child, int pipe)
    {
        var messages = new ToolMessages(tool, pipe, progress);
        int status;
        int ended;
        while ((ended = waitpid(child, out status, NoHang)) == 0)
        {
            if (messages.AreEnough || (!tool.MustFinish && IsStopPending))
            {
                _ = kill(child, SignalKill);
            }

            // Its end is not awaited, because a mount that hangs may keep it from dying.
            if (messages.AreOverdue)
            {
                EndWhatIsLeft();
                throw new IOException(
                    $"{tool.Name} has not answered for {tool.SilenceLimit?.TotalSeconds} s");
            }

            if (!messages.PassOn(PollMs))
            {
                _ = poll([], 0, 1);
            }
        }

        KeepLockFile();
        EndWhatIsLeft();
        string said = messages.Finish();
        if (ended != child || (status != 0 && !messages.AreEnough))
        {
            ThrowIfStopped();
            throw FailureOf(tool, status, said);
        }

        return said;
    }

    // Kills the rest of the process group, such as the process that pg_basebackup forks. That one
    // would write into the next copy.
    private static void EndWhatIsLeft()
    {
        foreach (int other in Processes.All())
        {
            if (other != Environment.ProcessId && getpgid(other) == Environment.ProcessId)
            {
                _ = kill(other, SignalKill);
            }
        }
    }

    // A single-user server removes the lock file, and pg_ctl would then start a second server. So
    // the file has to be back at once. It must also be complete after a power failure, because no
    // server starts if it is empty. So a spare copy is flushed before the single-user server
    // starts.
    private void PrepareLockFile() => _hasSpareLockFile =
        ServerLog.Try(() => Files.Write(LocalServer.SpareLockName, _lockFile, Disk.FileMode));

    private void KeepLockFile()
    {
        _ = ServerLog.Try(() =>
        {
            if (Files.Exists(LocalServer.LockName))
            {
                Disk.Remove(LocalServer.SpareLockName);
            }
            else if (_hasSpareLockFile)
            {
                Files.Rename(LocalServer.SpareLockName, LocalServer.LockName);
            }
            else
            {
                Files.Write(LocalServer.LockName, _lockFile, Disk.FileMode);
            }
        });
        _hasSpareLockFile = false;
    }

    // The cause is the tool's first line with an error, or its whole output if that is in another
    // language.
    private static ToolException FailureOf(Tool tool, int status, string said)
    {
        string message = $"{tool.Name} failed: child process " + ((status & 0x7f) == 0
            ? $"exited with exit code {status >> 8}"
            : $"was terminated by signal {status & 0x7f}");
        string mark = tool.Path is null ? $"{tool.Name}: error: " : "error: ";
        string cause = said.Split('\n').FirstOrDefault(
            line => line.Contains(mark, StringComparison.OrdinalIgnoreCase)) ?? said.TrimEnd('\n');
        return new(
            message, cause == "" ? message : tool.Path is null ? cause : $"{tool.Name}: {cause}");
    }
}

// The terminal that the program was started from: whether a person sits there, and how the work
// outlives it.
// Threading: the main thread, whose signal mask child programs inherit. Failure: a terminal that is
// gone answers no.
using System.Text;

namespace PgRaft.Cli.Host;

internal static class Terminal
{
    private const int Hangup = 1;
    private const int Block = 0;
    private const int Unblock = 1;
    private const nint DefaultAction = 0;
    private const nint Ignore = 1;

    // A program such as tee gets this time to show the plan before the question appears.
    private static readonly TimeSpan PipeTime = TimeSpan.FromMilliseconds(200);

    /// <summary>A person types into a terminal, wherever the output goes. Tools such as Ansible
    /// also leave a terminal as the input, but they read JSON, or read results and errors from a
    /// pipe each. Call this at the start, because a closed terminal looks like none.</summary>
    public static bool HasPerson(bool isJson)
    {
        static string? Pipe(int file) =>
            new FileInfo($"/proc/self/fd/{file}").LinkTarget is { } name
                && name.Split(':')[0] is "pipe" or "socket" ? name : null;
        return !Console.IsInputRedirected && !(isJson && Console.IsOutputRedirected)
            && (!Console.IsErrorRedirected || (Processes.IsInForeground
                && (Pipe(1) is null || Pipe(2) is null || Pipe(1) == Pipe(2))));
    }

    /// <summary>Returns the line that is typed.</summary>
    public static string Ask(string question)
    {
        void Show(int file) => Libc.WriteAll(file, Encoding.UTF8.GetBytes(question), "terminal");
        if (Console.IsErrorRedirected)
        {
            Wait.Pause(PipeTime);
            Libc.WithFile("/dev/tty", Libc.WriteOnly, 0, "open", Show);
        }
        else
        {
            Show(2);
        }

        byte[] line = new byte[Libc.PathBytes];
        return Encoding.UTF8.GetString(line, 0, (int)Math.Max(0, Libc.read(0, line, line.Length)));
    }

    /// <summary>From now on SIGHUP ends neither this program nor those that it starts. Ignoring it
    /// is not enough, because initdb and pgBackRest set handlers of their own.</summary>
    public static void Outlive() => SetHangup(Ignore, Block);

    /// <summary>Takes that back in a service, for which SIGHUP means a reload.</summary>
    public static void HearHangups() => SetHangup(DefaultAction, Unblock);

    private static void SetHangup(nint action, int how)
    {
        ulong[] signals = new ulong[16];
        signals[0] = 1 << (Hangup - 1);
        _ = Libc.signal(Hangup, action);
        _ = Libc.sigprocmask(how, signals, 0);
    }
}

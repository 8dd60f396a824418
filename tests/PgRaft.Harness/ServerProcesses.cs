// What the operating system knows of a server: its processes, and ending them the hard way.
//
// Threading: no state. Processes come and go while they are listed; one that is gone is left out.

using System.ComponentModel;
using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;

namespace PgRaft.Harness;

internal static class ServerProcesses
{
    private const int StateField = 0;
    private const int ParentField = 1;
    private const int UserTicksField = 11;
    private const int SystemTicksField = 12;
    private const double TicksPerSecond = 100;
    private const int SignalQuit = 3;
    private const int SignalStop = 19;
    private const string AskerTitle = "pgraft current reads";

    /// <summary>
    /// Whether there is such a process. One that has ended but has not been waited for counts: a
    /// server started now would take it for a running postmaster.
    /// </summary>
    public static bool Exists(int pid)
    {
        return Statistics(pid) is not null;
    }

    /// <summary>Whether a process has ended, even if it has not been waited for.</summary>
    public static bool HasEnded(int pid) => Statistics(pid)?[StateField] is null or "Z";

    public static IReadOnlyList<int> ChildrenOf(int postmaster)
    {
        var parent = postmaster.ToString(CultureInfo.InvariantCulture);
        return [.. Directory.EnumerateDirectories("/proc")
            .Select(path => int.TryParse(Path.GetFileName(path), out var pid) ? pid : 0)
            .Where(pid => pid > 0 && Statistics(pid)?[ParentField] == parent)];
    }

    /// <summary>The processes of servers whose data directory is below another directory.
    /// </summary>
    public static IReadOnlyList<int> ServersBelow(string directory)
    {
        return [.. Directory.EnumerateDirectories("/proc")
            .Where(path => int.TryParse(Path.GetFileName(path), out _)
                && LinkOrNull($"{path}/cwd")
                    ?.StartsWith(directory + '/', StringComparison.Ordinal) == true
                && ReadOrNull($"{path}/comm") is "postgres\n" or "pgraft\n")
            .Select(path => int.Parse(Path.GetFileName(path), CultureInfo.InvariantCulture))];
    }

    /// <summary>Kills these servers, and those that are started meanwhile.</summary>
    public static void KillBelow(string directory)
    {
        while (ServersBelow(directory) is { Count: > 0 } servers)
        {
            foreach (var pid in servers)
            {
                KillAll(pid);
            }
        }
    }

    /// <summary>The processes in a network namespace.</summary>
    /// <param name="network">As the link /proc/PID/ns/net names it.</param>
    public static IEnumerable<int> InNetwork(string network) =>
        Directory.EnumerateDirectories("/proc")
            .Select(path => int.TryParse(Path.GetFileName(path), out var pid) ? pid : 0)
            .Where(pid => pid > 0 && LinkOrNull($"/proc/{pid}/ns/net") == network);

    /// <summary>The name of a process's program; empty if the process is gone.</summary>
    public static string NameOf(int pid) => (ReadOrNull($"/proc/{pid}/comm") ?? "").TrimEnd('\n');

    /// <summary>Sends SIGSTOP; does not wait for it to take effect.</summary>
    public static void Freeze(int pid)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(pid);
        _ = SendSignal(pid, SignalStop);
    }

    private static string? LinkOrNull(string path)
    {
        try
        {
            return new FileInfo(path).LinkTarget;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>The pid of pgraft's background worker, or 0 when there is none.</summary>
    public static int WorkerOf(int postmaster)
    {
        return ChildrenOf(postmaster).FirstOrDefault(IsWorker);
    }

    /// <summary>The pid of the worker that asks for current reads, once there is one.</summary>
    public static Task<int> AskerOfAsync(int postmaster) => ChildOfAsync(postmaster, AskerTitle);

    /// <summary>Waits until exactly one child has a text in its title, and returns it.</summary>
    public static async Task<int> ChildOfAsync(int postmaster, string title)
    {
        int[] found = await Poll.UntilAsync<int[]>(
            $"one child of process {postmaster} is the {title}",
            () => Task.FromResult<int[]>(
                [.. ChildrenOf(postmaster).Where(pid => HasInTitle(pid, title))]),
            pids => pids is [_]);
        return found[0];
    }

    /// <summary>A process's arguments or title; empty if the process is gone.</summary>
    public static string TitleOf(int pid) => ReadOrNull($"/proc/{pid}/cmdline") ?? "";

    /// <summary>What a process has mapped; empty if the process is gone.</summary>
    public static string MappingsOf(int pid) => ReadOrNull($"/proc/{pid}/maps") ?? "";

    /// <summary>The words after the name of one of a process's limits; none if the process is gone.
    /// </summary>
    public static string[] LimitOf(int pid, string name) => WordsAfter(name, $"/proc/{pid}/limits");

    /// <summary>A field of the status of each thread of a process, by the thread's id. Threads that
    /// are gone are left out.</summary>
    public static Dictionary<int, string> OfThreads(int pid, string field)
    {
        string[] threads;
        try
        {
            threads = Directory.GetDirectories($"/proc/{pid}/task");
        }
        catch (IOException)
        {
            return [];
        }

        return threads.Select(path => (Path: path, Words: WordsAfter(field, $"{path}/status")))
            .Where(thread => thread.Words.Length > 0)
            .ToDictionary(
                thread => int.Parse(Path.GetFileName(thread.Path), CultureInfo.InvariantCulture),
                thread => thread.Words[0]);
    }

    private static bool IsWorker(int pid) =>
        TitleOf(pid).Contains("pgraft cluster worker", StringComparison.Ordinal);

    private static bool HasInTitle(int pid, string text) =>
        TitleOf(pid).Contains(text, StringComparison.Ordinal);

    /// <summary>The resident memory of a process, or null if it has ended.</summary>
    public static long? TryResidentBytes(int pid) => MemoryBytes(pid, "VmRSS:");

    public static long ResidentBytes(int pid) => TryResidentBytes(pid) ?? throw Gone(pid);

    public static long AddressSpaceBytes(int pid) => MemoryBytes(pid, "VmSize:") ?? throw Gone(pid);

    private static long? MemoryBytes(int pid, string field) =>
        WordsAfter(field, $"/proc/{pid}/status") is [var kilobytes, ..]
            ? long.Parse(kilobytes, CultureInfo.InvariantCulture) * 1024
            : null;

    private static string[] WordsAfter(string name, string path) =>
        ReadOrNull(path)?.Split('\n')
            .FirstOrDefault(line => line.StartsWith(name, StringComparison.Ordinal))?[name.Length..]
            .Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries) ?? [];

    private static InvalidOperationException Gone(int pid) => new($"Process {pid} is gone.");

    /// <summary>Processor time used by a process so far, in seconds.</summary>
    public static double ProcessorSeconds(int pid)
    {
        var fields = Statistics(pid) ?? throw Gone(pid);
        var user = double.Parse(fields[UserTicksField], CultureInfo.InvariantCulture);
        var system = double.Parse(fields[SystemTicksField], CultureInfo.InvariantCulture);
        return (user + system) / TicksPerSecond;
    }

    /// <summary>Tells a postmaster to shut down immediately; does not wait for it.</summary>
    public static void Quit(int postmaster)
    {
        _ = SendSignal(postmaster, SignalQuit);
    }

    /// <summary>
    /// Sends SIGKILL to a server's postmaster and all of its children at once, and returns them.
    /// The postmaster is stopped first: a child that it makes while the others are listed would
    /// survive, wait for locks of the dead, and keep the server from starting again.
    /// </summary>
    public static IReadOnlyList<int> KillAll(int postmaster)
    {
        // 0 would be this process and all of its group.
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(postmaster);
        _ = SendSignal(postmaster, SignalStop);
        SpinWait.SpinUntil(() => Statistics(postmaster)?[StateField] is null or "T" or "Z");
        int[] children = [.. ChildrenOf(postmaster)];

        // At once, as by a loss of power: a backend that outlived the worker would still answer.
        foreach (var pid in children)
        {
            _ = SendSignal(pid, SignalStop);
        }

        int[] all = [postmaster, .. children];
        foreach (var pid in all)
        {
            Kill(pid);
        }

        return all;
    }

    /// <summary>Waits until processes that got SIGSTOP stand still; those that are gone, but for
    /// the first, are left out. False when that takes too long, or the first is gone.</summary>
    public static bool TryUntilStopped(IReadOnlyList<int> pids, TimeSpan limit)
    {
        return SpinWait.SpinUntil(
            () => pids.All(pid => Statistics(pid)?[StateField] is null or "T" or "Z"), limit)
            && Statistics(pids[0])?[StateField] == "T";
    }

    public static void Kill(int pid)
    {
        try
        {
            using var process = Process.GetProcessById(pid);
            process.Kill();
        }
        catch (Exception e)
            when (e is ArgumentException or InvalidOperationException or Win32Exception)
        {
            // Already gone, which is what was wanted.
        }
    }

    [DllImport("libc", EntryPoint = "kill")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern int SendSignal(int pid, int signal);

    // The fields of /proc/PID/stat after the process's name, beginning with its state.
    private static string[]? Statistics(int pid)
    {
        var text = ReadOrNull($"/proc/{pid}/stat");
        return text?[(text.LastIndexOf(')') + 2)..].Split(' ');
    }

    private static string? ReadOrNull(string path)
    {
        try
        {
            return File.ReadAllText(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }
}

// What /proc says about the processes of this host.
// Threading: stateless. Failure: none; a process that cannot be read counts as ended.
namespace PgRaft.Cli.Host;

internal static class Processes
{
    // These are positions in /proc/PID/stat, counted from the field after the name.
    private const int Parent = 1;
    private const int Group = 2;
    private const int ForegroundGroup = 5;
    private const int StartTime = 19;

    /// <summary>Names this boot and this container, within which a process id has its
    /// meaning.</summary>
    public static string Space => $"{Read("sys/kernel/random/boot_id").Trim()} "
        + new FileInfo("/proc/self/ns/pid").LinkTarget;

    /// <summary>Whether this process may read from its terminal.</summary>
    public static bool IsInForeground =>
        StatOf(Environment.ProcessId) is { } own && own[Group] == own[ForegroundGroup];

    /// <summary>Tells a process from a later one with its id. It is null once it has
    /// ended.</summary>
    public static string? StartOf(int pid) =>
        StatOf(pid) is [not "Z", ..] fields ? fields[StartTime] : null;

    public static string TitleOf(int pid) => Read($"{pid}/cmdline").Replace('\0', ' ').Trim();

    /// <summary>A path that leads to the process's working directory while it runs.</summary>
    public static string DirectoryOf(int pid) => $"/proc/{pid}/cwd";

    public static IEnumerable<int> All() => Files.Names("/proc")
        .Select(name => int.TryParse(name, out int pid) ? pid : 0).Where(pid => pid > 0);

    public static IEnumerable<int> ChildrenOf(int parent) =>
        All().Where(pid => StatOf(pid)?[Parent] == $"{parent}");

    private static string[]? StatOf(int pid) =>
        Read($"{pid}/stat").Split(") ") is [_, .., var rest] ? rest.Split(' ') : null;

    private static string Read(string name)
    {
        try
        {
            return Files.Read($"/proc/{name}");
        }
        catch (IOException)
        {
            return "";
        }
    }
}

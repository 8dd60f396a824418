// Holds every base backup of a primary before its first byte: it waits for a checkpoint, and the
// checkpointer is stopped.
using System.Globalization;

namespace PgRaft.Cluster.Tests.Support;

internal sealed class HeldCopies(string checkpointer) : IAsyncDisposable
{
    public static async Task<HeldCopies> OnAsync(TestServer primary)
    {
        string checkpointer = await primary.ScalarAsync<string>(
            "SELECT pid::text FROM pg_stat_activity WHERE backend_type = 'checkpointer'");
        await Command.RunAsync("kill", "-STOP", checkpointer);
        return new HeldCopies(checkpointer);
    }

    /// <summary>Waits until a server's program runs pg_basebackup; returns that process.
    /// </summary>
    public static Task<int> ProgramOfAsync(TestServer server) => Poll.UntilAsync(
        "pg_basebackup runs", () => Task.FromResult(Find(server)), pid => pid != 0);

    public async ValueTask DisposeAsync() => await Command.RunAsync("kill", "-CONT", checkpointer);

    private static int Find(TestServer server)
    {
        try
        {
            string postmaster = File.ReadLines(Path.Combine(server.DataDirectory, "postmaster.pid"))
                .FirstOrDefault("-1");
            return ServerProcesses.ChildrenOf(int.Parse(postmaster, CultureInfo.InvariantCulture))
                .SelectMany(ServerProcesses.ChildrenOf)
                .FirstOrDefault(pid => ServerProcesses.NameOf(pid) == "pg_basebackup");
        }
        catch (IOException)
        {
            return 0;
        }
    }
}

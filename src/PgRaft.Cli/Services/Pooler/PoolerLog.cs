// The pooler's lines on standard error, which PgBouncer shares.
// Threading: any thread. Failure: none.
namespace PgRaft.Cli.Services;

internal static class PoolerLog
{
    public static void Tell(string text) => Write("LOG", text);

    public static void Warn(string text) => Write("WARNING", text);

    private static void Write(string level, string text) => Console.Error.WriteLine(
        Output.Printable($"{DateTime.UtcNow:yyyy-MM-dd HH:mm:ss.fff} UTC {level} pgraft: {text}"));
}

// Writes to the server's log through the postmaster. The postmaster logs a line that begins with
// "pgraft: " as its own, with what follows a tab as the detail, and passes all others on
// (shim/rejoin/programs.c).
// Threading: one thread. Failure: none; the work continues without a log.
namespace PgRaft.Cli.Host;

internal static class ServerLog
{
    private const int StandardError = 2;

    private static bool _hasOpenLine;

    public static void Write(string message, string? detail = null) => PassOn(RawText.Encode(
        $"{(_hasOpenLine ? "\n" : "")}pgraft: {OneLine(message)}"
            + $"{(detail is null ? "" : $"\t{detail}")}\n"));

    public static void PassOn(byte[] text)
    {
        _hasOpenLine = text is [.., not (byte)'\n'];
        _ = Libc.write(StandardError, text, text.Length);
    }

    /// <summary>Runs a step. If the step fails, it logs the reason and returns false.</summary>
    public static bool Try(Action step)
    {
        try
        {
            step();
            return true;
        }
        catch (IOException e)
        {
            Write(e.Message);
            return false;
        }
    }

    public static string OneLine(string text) =>
        string.Concat(text.Select(c => char.IsControl(c) ? ' ' : c));
}

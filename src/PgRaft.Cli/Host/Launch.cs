// How a server was started, so that it is started the same way again. An archive_command often has
// its credentials in the server's environment, so the environment is recorded only if pgraft itself
// has to restore it: systemd and Debian's tools set their own.
// Threading: immutable. Failure: what cannot be read is empty.
namespace PgRaft.Cli.Host;

/// <param name="Options">The options on the server's command line.</param>
/// <param name="LogFile">The file that its standard error goes to.</param>
/// <param name="Environment">NAME=VALUE for each variable. If it is empty, the caller's environment
/// is used.</param>
/// <param name="Unit">The systemd unit whose main process the server was.</param>
internal sealed record Launch(string[] Options, string LogFile, string[] Environment, string? Unit)
{
    public static Launch Of(LocalServer server)
    {
        string[] words = server.IsSingleUser ? [] : server.ListOfPostmaster("cmdline", '\0');

        // -D is dropped, because its path may be relative to a directory that is no longer known.
        var options = words.Where((word, i) =>
            i > 0 && !word.StartsWith("-D", StringComparison.Ordinal) && words[i - 1] != "-D");
        string? unit = Systemd.UnitOf(server);
        return new(
            [.. options],
            server.LinkOfPostmaster("fd/2") is ['/', ..] log && Libc.MayWrite(log)
                && Libc.Stat(log).IsPlainFile
                ? log
                : $"{server.Home}/server.log",
            (unit ?? server.DebianName) is null ? server.ListOfPostmaster("environ", '\0') : [],
            unit);
    }

    /// <summary>Returns the launch of the postmaster that runs now, or else this one.</summary>
    public Launch Refresh(LocalServer server) =>
        server.Postmaster is null || server.IsSingleUser ? this : Of(server);
}

// The verb for the data that was set aside.
// Threading: one thread. Failure: CommandException.
using System.CommandLine;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using static PgRaft.Cli.Member.Options;

namespace PgRaft.Cli;

internal sealed partial class Verbs
{
    private Command OldDataVerb() => Verb(
        "old-data", "List the data that was set aside on this host, or delete it.",
        [
            Verb(
                "delete", "Delete old data that nothing needs.",
                [OldDataCommand.Paths, Yes, CheckOnly], DeleteOldData,
                "old-data delete", "old-data delete /srv/data.old.20260301-140500"),
        ],
        g => new OldDataCommand(Member(g), output).List(), "old-data", "old-data delete --check");

    // The paths are relative to the caller's directory, which finding the server may leave.
    private ExitCode DeleteOldData(ParseResult given)
    {
        string[] paths = [.. (given.GetValue(OldDataCommand.Paths) ?? []).Select(Libc.RealPath)];
        return new OldDataCommand(Member(given), output).Delete(paths, given.GetValue(Yes));
    }
}

// The verb that collects what a bug report needs.
// Threading: one thread. Failure: CommandException.
using System.CommandLine;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Services;
using static PgRaft.Cli.Member.Options;

namespace PgRaft.Cli;

internal sealed partial class Verbs
{
    private Command ReportVerb() => Verb(
        "report", "Write an archive for a bug report, from all members that answer.",
        [Report.Target, Report.Log, Report.Limit], WriteReport,
        "report", "report --output /tmp/report.tar.gz --log saved.log");

    // The log is the caller's file, so it is read before root becomes the server's user.
    private ExitCode WriteReport(ParseResult given)
    {
        if (given.GetValue(Report.Target) == "-")
        {
            throw new CommandException(
                ExitCode.Usage, "the report cannot be written to standard output",
                "Name a new file with --output.");
        }

        if (Directory.Exists(given.GetValue(Report.Log)))
        {
            throw new CommandException(
                ExitCode.Usage, "--log names a directory", "Name one log file in it.");
        }

        if (given.GetValue(Report.Log) is [_, ..] wanted and not "-" && !Files.Exists(wanted))
        {
            throw new CommandException(
                ExitCode.Failed, $"the log \"{wanted}\" does not exist",
                "Correct the path, or leave --log out: pgraft then looks for the log itself.");
        }

        string? directory = given.GetValue(DataDirectory);
        var service = OwnService.Meant(directory);
        var limit = Duration.Parse(given.GetValue(Report.Limit) ?? Report.UsualLimit);
        string path = Path.GetFullPath(given.GetValue(Report.Target) is [_, ..] named
            ? named
            : $"pgraft-report-{DateTime.UtcNow:yyyyMMdd-HHmmss}.tar.gz");
        string? log = given.GetValue(Report.Log) is [_, ..] file
            ? ReportedLog.Read(file, isOfService: service is not null)
            : null;
        if (log == "")
        {
            throw new CommandException(
                ExitCode.Usage, "the log given with --log has no line of pgraft",
                "Name another file. Unpack one that is compressed.");
        }

        var server = service?.Find(directory ?? Environment.GetEnvironmentVariable("PGDATA"))
            ?? Server(given);
        if (server.Home == service?.UsualDirectory && Systemd.IsRunning)
        {
            log ??= ReportedLog.ReadJournal(service.UsualUnit);
        }

        return new Report(server, limit, output).Write(
            path, log,
            service == OwnService.Pooler
                ? held => PoolerStatus.Run(server, isWatching: false, held)
                : null);
    }
}

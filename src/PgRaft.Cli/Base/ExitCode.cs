// How the program ends. Scripts rely on these numbers (program.md).
namespace PgRaft.Cli.Base;

internal enum ExitCode
{
    Done = 0,
    Failed = 1,
    Usage = 2,
    Refused = 3,
    Unavailable = 4,
    Unfinished = 5,
    Degraded = 6,
}

// The verb of containers; see Verbs.cs and Services/Container/Supervisor.cs.
// Threading: one thread. Failure: CommandException.
using System.CommandLine;
using PgRaft.Cli.Services;
using static PgRaft.Cli.Member.Options;

namespace PgRaft.Cli;

internal sealed partial class Verbs
{
    private static readonly Argument<string[]> ContainerCommand = new("COMMAND")
    {
        Description = "After \"--\": postgres with its options, or another program.",
        Arity = ArgumentArity.ZeroOrMore,
    };

    private Command RunVerb() => Verb(
        "run", "Be process 1 of a container: begin or join a cluster, and run the server.",
        [ContainerCommand],
        g => Supervisor.Run(g.GetValue(ContainerCommand) ?? [], g.GetValue(DataDirectory), output),
        "run", "run -- postgres -c log_connections=on");
}

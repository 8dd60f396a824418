// The adoption of a primary without pgraft. It begins a cluster as "pgraft init" does, and its
// standbys keep following it as non-members until each of them is adopted.
// Threading: one thread. Failure: CommandException; see Runner.
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class AdoptedPrimary(Journal journal, SetupOptions options, Output output)
    : Init(journal, options, output)
{
    public override IReadOnlyList<Step> Steps =>
        [.. base.Steps, new("Tidying", () => Patroni.RemoveTraces(Server, Configuration))];

    protected override InitPlan Plan =>
        new(Options, Server, Installation, Output) { Adopts = true };
}

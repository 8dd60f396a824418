// The adoption of a standby without pgraft. It joins the cluster with the data and the settings
// that it has.
// Threading: one thread. Failure: CommandException; see Runner.
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class AdoptedStandby(Journal journal, SetupOptions options, Output output)
    : NewMember(journal, options, output)
{
    public override IReadOnlyList<Step> Steps =>
    [
        new(Progress.Preparing, TakeSecrets, Step.Nothing),
        new(Starting, Start, Restore) { Check = RequireStandby },
        AddingStep,
        new("Tidying", Tidy),
    ];

    protected override Launch MemberLaunch => Membership.Launch;

    private Former Former => Progress.Former!;

    protected override void Configure(Configuration configuration)
    {
        GiveBackAlteredSettings();
        configuration.RemoveSettings();
        var settings = new InitPlan(Options, Server, Installation, Output).Settings(Membership);
        configuration.Install(Configuration.TextOf(settings), Membership.Rules, Output);
        TakeOverAlteredSettings();
    }

    private void TakeSecrets() =>
        new Secrets(Server).Take(Enrollment.Read(Server), Membership.Member);

    private void RequireStandby()
    {
        if (!Files.Exists($"{Server.Data}/standby.signal"))
        {
            throw new CommandException(ExitCode.Refused, "this server is no longer a standby");
        }
    }

    private void Restore()
    {
        Control.Stop();
        GiveBackAlteredSettings();
        Configuration.Remove();
        Files.Edit(Server.AutoConf, text => ConfigText.Append(
            ConfigText.Filter(text, name => !NamesPrimary(name)), Files.AsBytes(Former.Upstream!)));
        Control.Start();
    }

    private void Tidy()
    {
        Control.Start();
        new Admission(Cluster, Options.StallLimit, Output).AwaitFollowing(Membership.Member.NodeId);

        // The old slot would keep the primary's WAL without limit. If it is in use, it belongs to
        // another standby now.
        if (Primary.Rows(
            """
            SELECT pg_drop_replication_slot(slot_name)::text FROM pg_replication_slots
            WHERE slot_name = $1 AND slot_type = 'physical' AND NOT active
            """,
            Former.Slot).Count > 0)
        {
            Output.Step("Slot", $"{Former.Slot} is dropped; this server has one of pgraft's now");
        }

        Patroni.RemoveTraces(Server, Configuration);

        // These lines may contain a password, so they do not stay in the journal.
        Former.Upstream = null;
    }
}

// The last steps of an operation that makes a standby a member: it starts with a node id, catches
// up, and gets its vote. The vote comes last, so an abandoned operation never changes the majority.
// Threading: one thread; other hosts may join at the same time. Failure: CommandException.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Steps;

internal abstract class NewMember(Journal journal, SetupOptions options, Output output)
    : Operation(journal, options, output)
{
    /// <summary>From this step on, the server may be a member.</summary>
    public const string Adding = "Adding";

    protected const string Starting = "Starting";

    // This session holds the lock of the node id.
    private Session? _primary;

    protected ClusterAccess Cluster => new(Server, Output) { Contacts = [Progress.Contact!] };

    protected Step AddingStep => new(Adding, Add, RequireNoVote) { MayRefuseUndo = true };

    /// <summary>The command line of the server that ran here is dropped, because it would override
    /// the member's settings.</summary>
    protected virtual Launch MemberLaunch => Membership.Launch with { Options = [] };

    protected Session Primary =>
        _primary ??= Wait.Get(Output, Options.StallLimit, Cluster.OpenPrimary);

    protected ServerControl MemberControl => new(Server, Installation, MemberLaunch);

    private Admission Admission => new(Cluster, Options.StallLimit, Output);

    public static bool NamesPrimary(string setting) =>
        setting is "primary_conninfo" or "primary_slot_name";

    public override void Close() => _primary?.Dispose();

    /// <summary>Writes the member's configuration while the server is down.</summary>
    protected abstract void Configure(Configuration configuration);

    /// <summary>The work of the step <see cref="Starting"/>.</summary>
    protected void Start()
    {
        if (Admission.HasJoined(Primary, Journal))
        {
            return;
        }

        int id = Admission.ReserveNodeId(Primary, Membership.Member);
        var member = Membership.Member = Membership.Member with { NodeId = id };
        Journal.Enter(Starting);
        MemberControl.Stop();
        Configure(new Configuration(Server, Installation, MemberLaunch));
        Follow(Primary.Server);
        MemberControl.Start();
        string kind = member.IsReplica ? "a read replica" : $"Raft port {member.RaftPort}";
        Output.Step("Server", $"node {id} at {member.Server}; {kind}");
        Admission.AwaitCatchUp(member, Primary);
    }

    private void Add()
    {
        // The server is started first, because without it there may be no majority to ask.
        MemberControl.Start();
        if (!Admission.HasJoined(Primary, Journal))
        {
            // Another host may have taken the node id since an interruption.
            int id = Membership.Member.NodeId;
            if (Admission.ReserveNodeId(Primary, Membership.Member) != id)
            {
                Start();
                Journal.Enter(Adding);
            }

            Admission.Add(Membership.Member, Primary);
        }

        Membership.Launch = MemberLaunch;
    }

    private void RequireNoVote()
    {
        using var primary = Cluster.OpenPrimary();
        if (Admission.HasJoined(primary, Journal))
        {
            throw Journal.IsTooLate();
        }
    }

    // Makes the server follow the primary until it is a member. Then its worker sets the primary.
    private void Follow(Endpoint primary)
    {
        string lines = ConfigText.Line("primary_slot_name", "") + ConfigText.Line(
            "primary_conninfo", ReplicationLogin.ConnInfo(Server.PasswordFile, primary));
        Files.Edit(Server.AutoConf, text => ConfigText.Append(
            ConfigText.Filter(text, name => !NamesPrimary(name)), Files.AsBytes(lines)));
    }
}

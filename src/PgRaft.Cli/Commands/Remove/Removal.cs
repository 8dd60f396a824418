// pgraft remove --here: takes this server out of its cluster, and pgraft out of this server.
//
// The data stays. The last member continues as an ordinary primary. Any other server ends as a
// stopped standby, because without pgraft nothing would keep it from being a second primary.
// Threading: one thread. Failure: CommandException; see Runner.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed class Removal(Journal journal, SetupOptions options, Output output)
    : Operation(journal, options, output)
{
    public const string Verb = "remove";

    public override IReadOnlyList<Step> Steps =>
        [new(Progress.Preparing, Leave), new("Cleaning", Clean), new("Starting", StartAlone)];

    public static ExitCode Run(SetupOptions options, LocalServer server, Output output)
    {
        using var turn = OperationTable.Leaving.Begin(server, output, options);
        var journal = Journal.Read(server) ?? throw new CommandException(
            ExitCode.Refused, $"the program has not set up the server in \"{server.Data}\"",
            "For one that was set up by hand, see \"Remove pgraft\" in by-hand.md.");
        if (journal.Progress.Verb != Verb)
        {
            turn.Attempt(() => journal = Begin(journal, options, output));
        }

        output.EndRehearsal();
        new Runner(new Removal(journal, options, output)).Complete();
        Finish.NoteRemoval(server, journal.Membership);
        SetupLock.Clear(server);
        output.Result(
            new JsonObject { ["removed"] = journal.Membership.Member.NodeId },
            journal.Progress.IsLastMember
                ? "This server runs without pgraft, and without the TLS that pgraft had set up."
                : $"This server is removed and stopped. Its data is still in {server.Data}, as a "
                    + "standby that follows no primary; delete it when you no longer need it.");
        return ExitCode.Done;
    }

    /// <summary>A rehearsal does not ask the leader, which keeps a primary that has a standby.
    /// </summary>
    public static void Rehearse(Session session, int nodeId, Output output)
    {
        if (output.IsRehearsal && Sparing.RoleOf(session, nodeId) == "primary"
            && session.ReadMembers().Any(member => member.Role == "standby"))
        {
            throw new CommandException(
                ExitCode.Refused, $"node {nodeId} is the primary",
                "Run \"pgraft switchover\" first.");
        }
    }

    // Every refusal happens here, before the journal is changed, so that the membership stays as it
    // was.
    private static Journal Begin(Journal done, SetupOptions options, Output output)
    {
        var (server, member) = (done.Server, done.Membership.Member);
        var launch = done.Membership.Launch.Refresh(server);
        new ServerControl(server, Installation.Find(server, done.Membership.Major), launch)
            .RequireRights();
        var cluster = new ClusterAccess(server, output) { MayBeLeftBehind = true };
        cluster.Open().Dispose();
        using var primary = cluster.IsLeftBehind ? null : cluster.OpenPrimary();
        bool isListed =
            primary is not null && !cluster.IsLeftBehind && Admission.HasJoined(primary, done);
        bool isLast = isListed && primary!.IsTrue("(SELECT count(*) = 1 FROM pgraft.cluster)");
        if (isLast && PgBackRest.IsIn(Files.Read(server.AutoConf)))
        {
            throw new CommandException(
                ExitCode.Refused,
                "this server archives with a configuration that the removal would delete",
                "Its WAL would then fill the disk. Run \"pgraft backup end\" first.");
        }

        var order =
            primary is null || cluster.IsLeftBehind ? null : new RemovalOrder(primary, output);
        bool leavesOthers = !isLast && (isListed || order?.IsInChange(member) == true);
        if (leavesOthers)
        {
            Rehearse(primary!, member.NodeId, output);
        }

        if (cluster.IsLeftBehind)
        {
            output.Step("Plan", "this host was left behind, so no other host is changed");
        }

        output.Confirm(
            isLast
                ? "This is the last member. Restart it without pgraft?"
                : $"Remove node {member.NodeId}, stop it, and delete its secrets?",
            options.IsConfirmed);
        if (leavesOthers)
        {
            StandbyDrain.Run(server, output);
            primary!.Execute("SET pgraft.request_timeout = '30s'");
            order!.Run(member.NodeId);
            output.Step("Cluster", $"node {member.NodeId} is no longer a member");
        }

        var journal = new Journal(
            server, done.Membership with { Launch = launch },
            new() { Verb = Verb, IsLastMember = isLast });
        journal.Save();
        return journal;
    }

    private static bool IsWrittenByPgraft(string setting) =>
        setting.StartsWith("pgraft.", StringComparison.Ordinal) || NewMember.NamesPrimary(setting)
        || setting is "synchronous_standby_names" or "wal_retrieve_retry_interval";

    private void Leave()
    {
        Control.Stop();
        if (!Progress.IsLastMember && Server.Major is not null)
        {
            Files.WriteLike($"{Server.Data}/PG_VERSION", $"{Server.Data}/standby.signal", "");
        }
    }

    private void Clean()
    {
        Control.Stop();
        StopUnit.Of(Server)?.Remove(Output);
        AllowFollow.Remove(Server, Output);
        Files.Delete($"{Server.Home}/{MemberFiles.FollowLog}");
        if (Server.Major is not null)
        {
            Progress.Libraries ??= Libraries.OfUser(Configuration.Current(Libraries.Setting));
            Journal.Save();
            Files.Edit(Server.AutoConf, text => WithoutPgraft(ConfigText.WithoutDerived(text)));
        }

        Configuration.Remove();
        Files.Delete($"{Server.Data}/pgraft_refuses_pg_rewind");
        Files.Delete($"{Server.Data}/pgraft_was_standby");
        if (Server.Major is not null)
        {
            KeepLibraries(Progress.Libraries!);
        }

        // The secrets of an earlier membership can still be valid: a recovery changes none.
        foreach (string name in Files.Names(Server.Home)
            .Where(name => name.StartsWith(MemberFiles.Old, StringComparison.Ordinal)))
        {
            Files.Delete($"{Server.Home}/{name}");
        }
    }

    // Unless the user's own files have exactly these libraries, the list goes into
    // postgresql.auto.conf, which overrides them all.
    private void KeepLibraries(string[] wanted)
    {
        string present = Configuration.Current(Libraries.Setting);
        if (ClusterSettings.ListsPgraft(present)
            || !Libraries.OfUser(present).SequenceEqual(wanted))
        {
            Files.Edit(Server.AutoConf, text => ConfigText.Append(
                ConfigText.Filter(text, name => name != Libraries.Setting),
                Files.AsBytes(ConfigText.Line(Libraries.Setting, string.Join(',', wanted)))));
        }
    }

    // Returns postgresql.auto.conf without pgraft's settings. What pgraft.conf has set for
    // PostgreSQL itself is kept there: clients need the address and the port, and a standby does
    // not start with lower limits. The TLS settings are dropped if they name pgraft's certificate,
    // which is deleted.
    private string WithoutPgraft(string altered)
    {
        string own = Files.AsBytes(Files.TryRead(Configuration.OwnFile) ?? "");
        string[] present = [.. ConfigText.NamesOf(altered)];
        bool losesTls = ConfigText.Filter(own, name => name == "ssl_cert_file")
            .Contains(Files.AsBytes(Server.Home), StringComparison.Ordinal);
        string kept = ConfigText.Filter(
            own,
            name => name is not ("" or Libraries.Setting or "include_if_exists")
                && !present.Contains(name)
                && !(losesTls && name is "ssl" or "ssl_cert_file" or "ssl_key_file"));
        return ConfigText.Filter(ConfigText.Append(altered, kept), n => !IsWrittenByPgraft(n));
    }

    private void StartAlone()
    {
        if (Progress.IsLastMember)
        {
            Control.Start();
            using var session = Wait.Get(
                Output, Options.StallLimit, () => Session.OpenLocal(Server, Session.Patient));
            ClusterRoles.Drop(session);
            UsersSlots.DropOthers(session);
        }
    }
}

// A host's part of a rolling update. What has to restart is read from the running processes, and
// not from what a package manager has reported, so an interrupted update can be run again.
// Threading: one thread. Failure: CommandException, also if what was restarted does not come back.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Services;

/// <summary>Each method returns whether a change was due. A rehearsal does not make it.</summary>
internal sealed class Renewal(LocalServer own, Output output)
{
    private const string IsOutdated = """
        (SELECT installed_version <> default_version FROM pg_available_extensions
        WHERE name = 'pgraft')
        """;

    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(2);

    private ClusterAccess Cluster => new(own, output);

    /// <summary>Whether the text of /proc/PID/maps has code whose file was replaced.</summary>
    public static bool HasOldCode(string maps) => maps.Split('\n').Any(
        line => line.Contains(" r-xp ") && line.Contains(" /usr/")
            && line.EndsWith(" (deleted)", StringComparison.Ordinal));

    // A reason may have a figure that keeps changing, which Wait would take for progress.
    public bool AwaitHealth()
    {
        string? reason = null;
        try
        {
            Wait.For(output, Limit, () =>
            {
                using var session = Cluster.Open();
                var database = session.ReadDatabase();
                reason = database.Reason;
                return database.State == "healthy" ? null : $"the state is {database.State}";
            });
            return false;
        }
        catch (CommandException e) when (reason is not null)
        {
            throw new CommandException(e.Code, e.Message, "See \"pgraft status\".", reason);
        }
    }

    // The package of PostgreSQL may have restarted the server a moment ago. A primary's unit for
    // stops switches over.
    public bool RenewServer()
    {
        var admission = new Admission(Cluster, Limit, output);
        int id = Journal.Require(own).Membership.Member.NodeId;
        admission.AwaitFollowing(id);
        bool isDue = own.Postmaster is { } pid && RunsOldCode(pid);
        if (isDue && !output.IsRehearsal)
        {
            AwaitHealth();
            Restart(Systemd.UnitOf(own) ?? throw new CommandException(
                ExitCode.Refused, "no unit of systemd runs this server", "Restart it yourself."));
            admission.AwaitFollowing(id);
        }

        return isDue;
    }

    // After a major upgrade, a pooler's unit still names the program of the old version's package.
    public bool RenewService(OwnService service)
    {
        int pid = int.Parse(Systemd.Show(service.UsualUnit, "MainPID"), null);
        bool hasMoved = Processes.TitleOf(pid).Split(' ')[0] != Environment.ProcessPath;
        bool isDue = hasMoved || Processes.ChildrenOf(pid).Append(pid).Any(RunsOldCode);
        if (isDue && !output.IsRehearsal)
        {
            _ = hasMoved ? service.Start(own, port: 0, output) : null;
            Restart(service.UsualUnit);
        }

        Wait.For(output, Limit, () => (service == OwnService.Witness
            ? CoreSocket.IsMember(own.RaftDirectory) == true
            : PoolerStatus.Run(own, false, output.WithoutResults()) != ExitCode.Unavailable)
            ? null
            : $"the {service.Verb} does not work; see \"journalctl -u {service.UsualUnit}\"");
        return isDue;
    }

    public bool UpdateExtension()
    {
        using var local = Session.OpenLocal(own, Session.Patient);
        bool isDue = false;
        foreach (var row in
            local.IsTrue("pg_is_in_recovery()") ? [] : local.Rows(HostNeeds.Databases))
        {
            using var session = Session.OpenLocal(own, Session.Patient, (string)row!["datname"]!);
            bool isOutdated = session.IsTrue(IsOutdated);
            if (isOutdated && !output.IsRehearsal)
            {
                RequireOneRelease(local);
                session.AllowWrites();
                session.Execute("ALTER EXTENSION pgraft UPDATE");
                output.Step("Extension", $"is updated in the database {row["datname"]}");
            }

            isDue |= isOutdated;
        }

        return isDue;
    }

    private static bool RunsOldCode(int pid) =>
        HasOldCode(Owner.AsCaller(() => Files.Read($"/proc/{pid}/maps")));

    // The new functions would be replicated to a server whose library lacks them, such as a read
    // replica that is not in the inventory.
    private void RequireOneRelease(Session local)
    {
        string call = $"{local.Schema}.pgraft_get_version()";
        foreach (var node in local.ReadMembers().Where(node => node.Role != "witness"))
        {
            using var other = node.Server is { } at ? Cluster.Login?.Open(at, Session.Brief) : null;
            if ($"{other?.Value(call)}" != $"{local.Value(call)}")
            {
                throw new CommandException(
                    ExitCode.Refused, $"node {node.NodeId} is down, or runs another release",
                    "The extension is updated only when all servers run this one.");
            }
        }
    }

    private void Restart(string unit)
    {
        output.Proceed();
        Systemd.Change("restart", unit);
        output.Step("Restart", $"{unit} runs the installed programs");
    }
}

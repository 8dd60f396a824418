// The real cluster, as Convergence.cs reads and changes it. Each remedy is the work of a verb that
// an administrator would use, with all its checks.
// Threading: one thread, on a member's host. Failure: CommandException.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Commands;

internal sealed class FileTarget(LocalServer server, Output output, bool isConfirmed) : IFileTarget
{
    private const string IsOverride = """
        EXISTS (SELECT FROM pg_file_settings
            WHERE lower(name) = $1 AND sourcefile LIKE '%/pgraft.conf')
        """;

    private static readonly TimeSpan ReturnLimit = TimeSpan.FromMinutes(2);

    private readonly Output _quiet = output.WithoutResults();
    private bool _hasActed;

    /// <summary>It is called before each reading, and throws if the work must end.</summary>
    public Action? Guard { get; init; }

    private ClusterAccess Cluster => new(server, _quiet);

    public RealState Read()
    {
        Guard?.Invoke();

        // A remedy may have restarted this host's server.
        return !_hasActed ? ReadOnce() : Wait.Get(output, ReturnLimit, () =>
        {
            try
            {
                return ReadOnce();
            }
            catch (CommandException e)
            {
                throw e.With(ExitCode.Unavailable, "");
            }
        });
    }

    public void Record(Fulfilled before, Fulfilled after)
    {
        using var local = Open();
        after.Replace(before, local);
    }

    public void Mend(Mismatch[] differences, WantedState wanted)
    {
        _hasActed = true;
        try
        {
            CarryOut(differences, wanted);
        }
        catch (CommandException e) when (differences[0].Remedy >= Remedy.Restart)
        {
            // These have several steps, and a late failure may leave no difference to tell of it.
            output.Step("Warning", $"{differences[0].Name}: {differences[0].Failed(e).Reason}");
            throw;
        }
    }

    private void CarryOut(Mismatch[] differences, WantedState wanted)
    {
        switch (differences[0].Remedy)
        {
            case Remedy.LoadLogins:
                new Logins(Cluster, _quiet).Load(wanted.LoginRules, ident: null);
                break;
            case Remedy.Set:
                new Config(Cluster, _quiet).Change([.. differences.Select(d => (d.Name, d.Value))]);
                break;
            case Remedy.Restart:
                output.Step("Restart", "of the servers, one after another, for the new settings");
                new Config(Cluster, _quiet).Restart(
                    isPendingOnly: true, isConfirmed, PlannedChange.UsualLimit);
                break;
            case Remedy.SetUpBackups:
                using (OperationTable.BackupSetup.Begin(server, _quiet))
                {
                    new BackupSetup(server, _quiet).Run(wanted.Backups!.Change!, isConfirmed);
                }

                break;
        }
    }

    private Session Open() => Cluster.OpenForOrderAsSuperuser("compare the cluster with a file");

    private RealState ReadOnce()
    {
        using var local = Open();
        var real = RealState.Read(server, local);

        // A server that has joined under release 1.3, or from an old backup, may have the cluster's
        // value of that time in its pgraft.conf.
        string[] names =
        [
            .. (real.Last.Names ?? []).Except(real.Settings.Keys)
                .Where(name => local.IsTrue(IsOverride, name)),
        ];
        var servers = (names is [] ? [] : local.ReadMembers())
            .Where(m => real.Servers.Any(s => s.NodeId == m.NodeId && s.State == "in force"))
            .ToDictionary(member => member.NodeId, member => ValuesOn(member, names));
        var uneven =
            from name in names
            let nodes = servers.ToLookup(each => each.Value?[name] ?? "unknown", each => each.Key)
            where nodes.Count > 1
            select (name, string.Join(
                ", ", nodes.Select(same => $"{same.Key} on node {string.Join(" and ", same)}")));
        return real with { Uneven = uneven.ToDictionary() };
    }

    private Dictionary<string, string>? ValuesOn(MemberRow member, string[] names)
    {
        try
        {
            using var session =
                member.Server is { } address ? Cluster.Login?.Open(address, Session.Brief) : null;
            return session is null
                ? null
                : names.ToDictionary(name => name, name => $"\"{session.Setting(name)}\"");
        }
        catch (CommandException)
        {
            return null;
        }
    }
}

// What a standby does for an upgrade when the primary's host asks it, through pgraft.try_upgrade().
// It tries the upgrade of its own data, which needs all that its new server will: the programs, the
// libraries of extensions, the locales and the settings. Or it saves what the way back needs.
// Threading: one thread, started by a backend. Failure: it is the answer.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal static class HostTrial
{
    public const string TryTask = "try-upgrade";
    public const string SaveTask = "save-for-upgrade";

    public static string Run(string task, string data, int major)
    {
        var server = ServerFinder.Find(data);
        string problem = "";
        try
        {
            UpgradePlan.RequireNoEarlier(server);
            using var local = Session.OpenLocal(server, Session.Patient);
            if (task == SaveTask)
            {
                Save(server, local);
            }
            else
            {
                Try(server, local, major);
            }
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            var failure = CommandException.From(e);
            problem = $"{failure.Message}\n{failure.Hint}\n{failure.Detail}";
        }

        return problem;
    }

    /// <summary>Saves the cluster's state and its servers' addresses on this host.</summary>
    public static void Save(LocalServer server, Session local)
    {
        Files.CreateDirectory(Sides.DirectoryOf(server));
        Files.Delete(Sides.StateOf(server));
        Files.WritePrivate(Sides.ServersOf(server), Files.Read($"{server.RaftDirectory}/servers"));
        local.SaveState(Sides.StateOf(server));
    }

    /// <summary>Returns when this standby was last asked to save the state for an upgrade, or null
    /// if it never was or has followed since. A standby does not learn whether that upgrade
    /// succeeded.</summary>
    public static DateTimeOffset? FindBeginning(LocalServer server) =>
        Files.Exists(Sides.StateOf(server)) && UpgradeOperation.Read(server) is null
            ? File.GetLastWriteTimeUtc(Sides.StateOf(server))
            : null;

    private static void Try(LocalServer server, Session local, int major)
    {
        var sides = Sides.Plan(server, UpgradeOperation.MemberOf(server), major);
        DataCopy.RequireRoom(server, local);
        new NewData(sides, TimeSpan.FromMinutes(2), new Output(isJson: false))
            .Try(local, Transfer.Copy);
    }
}

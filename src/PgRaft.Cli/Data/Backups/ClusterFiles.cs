// What a restore needs besides the database: the cluster's state, and the primary's settings and
// login rules. These files are put into the data directory while a backup is made, so that
// pgBackRest saves them too. The members' secrets are left out.
// Threading: one process, under BackupRun's lock. Failure: CommandException or IOException.
using System.Text.Json;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

internal sealed class ClusterFiles(string data)
{
    public string Directory => $"{data}/pgraft.backup";

    /// <summary>The file with the cluster's state, as pgraft_restore() reads it.</summary>
    public string State => $"{Directory}/state";

    public string Settings => $"{Directory}/settings.json";

    /// <summary>Writes the files, and replaces any that are already there.</summary>
    public void Write(Session primary)
    {
        Files.Delete(Directory);
        Files.CreateDirectory(Directory);
        bool isSuperuser = HostLogin.IsSuperuser(primary);
        var all = isSuperuser
            ? TokenLogin.Fetch(primary)
            : Enrollment.Parse(primary.Bytes("pgraft.get_host_settings()::text"));
        var open = all with { Secret = "", Passfile = "", Authority = "", AuthorityKey = null };
        Files.WritePrivate(Settings, JsonSerializer.Serialize(open, SetupJson.Default.Enrollment));
        if (isSuperuser)
        {
            primary.SaveState(State);
            return;
        }

        primary.Execute("SET pgraft.request_timeout = '10min'");
        string state = primary.Execute("SELECT encode(pgraft.get_state(NULL::bigint), 'base64')")!;
        Files.Write(State, Convert.FromBase64String(state), Files.OwnerOnly);
    }

    public void CopyTo(ClusterFiles other)
    {
        Files.Write(other.State, Files.ReadBytes(State), Files.OwnerOnly);
        Files.Write(other.Settings, Files.ReadBytes(Settings), Files.OwnerOnly);
    }

    public Enrollment ReadSettings() =>
        JsonSerializer.Deserialize(Files.ReadBytes(Settings), SetupJson.Default.Enrollment)!;
}

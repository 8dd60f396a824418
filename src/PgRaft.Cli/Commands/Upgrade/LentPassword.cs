// Lends the operator's PGPASSWORD to a standby for one task of an upgrade. pg_upgrade works only as
// the superuser, so the members' role cannot stand in.
//
// A log may keep the request. So it is encrypted with a key that the standby deletes at its use,
// and not with the cluster's secret, which every token gives away.
// Threading: one thread; upgrades take turns. Failure: CommandException.
using System.Text;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal static class LentPassword
{
    public const string KeyTask = "key-for-password";

    private const string Variable = "PGPASSWORD";

    /// <summary>Returns null if there is no password, or the other server needs none.</summary>
    public static string? SealFor(Session other) =>
        Environment.GetEnvironmentVariable(Variable) is [_, ..] password
        && other.MayCall("pgraft.run_task") && HostTask.Run(other, KeyTask, "") is [_, ..] key
            ? Envelope.Seal(Encoding.UTF8.GetBytes(password), key)
            : null;

    /// <summary>Returns the public part of a new key, or nothing if this host's superuser can log
    /// in by itself.</summary>
    public static string OfferKey(LocalServer server)
    {
        using var local = HostLogin.Open(server);
        if (HostLogin.IsSuperuser(local))
        {
            return "";
        }

        using var key = Envelope.NewKey();
        Files.CreateDirectory(Libc.ParentOf(KeyOf(server)));
        Files.WritePrivate(KeyOf(server), key.ExportPkcs8PrivateKeyPem());
        return Envelope.PublicPartOf(key);
    }

    /// <summary>From now on this process and its tools log in with that password.</summary>
    public static void Take(LocalServer server, string envelope)
    {
        using var key = Envelope.NewKey();
        key.ImportFromPem(Files.Read(KeyOf(server)));
        Files.Delete(KeyOf(server));
        Environment.SetEnvironmentVariable(
            Variable, Encoding.UTF8.GetString(Envelope.Open(envelope, key)));
    }

    private static string KeyOf(LocalServer server) => $"{server.Home}/{MemberFiles.Tasks}/key";
}

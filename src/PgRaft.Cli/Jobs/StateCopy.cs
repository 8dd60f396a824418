// A read replica's copy of the cluster's state: rules, settings, login rules, history and keys.
//
// A read replica has no Raft log, and after the loss of all members nothing else could give it that
// state. So a background job fetches the state from the primary, if it has changed. The
// file's time of modification says when it was last known to be current.
// Threading: one thread. Failure: CommandException or IOException; the older copy stays.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Jobs;

internal sealed class StateCopy(LocalServer server)
{
    /// <summary>The file with the copy, as pgraft_restore() reads it.</summary>
    public string Path => $"{server.Home}/{MemberFiles.StateCopy}";

    /// <summary>When the copy was last known to be current, or null if there is no copy.</summary>
    public DateTimeOffset? CurrentAt =>
        Files.Exists(Path) ? File.GetLastWriteTimeUtc(Path) : null;

    public bool IsNeeded =>
        Journal.Read(server) is { Membership.Member.IsReplica: true, Progress.IsDone: true };

    /// <summary>For a server that has just joined. A failure is only a warning.</summary>
    public void Keep(Output output)
    {
        try
        {
            if (IsNeeded)
            {
                Renew(output);
            }
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            output.Step("Warning", $"the copy of the cluster's state was not renewed: {e.Message}");
        }
    }

    /// <summary>Does nothing while this server knows of no primary.</summary>
    public void Renew(Output output)
    {
        using var local = HostLogin.Open(server);
        if (!local.IsTrue("(SELECT takes_writes FROM pgraft.database)")
            || !local.MayCall("pgraft.get_state"))
        {
            return;
        }

        using var primary = new ClusterAccess(server, output).OpenPrimary();
        primary.Execute("SET pgraft.request_timeout = '1min'");
        if (primary.Execute(
            "SELECT encode(pgraft.get_state($1::bigint), 'base64')", FindIndex(local)) is { } state)
        {
            Files.Write(Path, Convert.FromBase64String(state), Files.OwnerOnly);
        }
        else
        {
            File.SetLastWriteTimeUtc(Path, DateTime.UtcNow);
        }
    }

    // Returns the copy's index in the Raft log. For a copy that is missing or damaged it returns
    // null, so that the state is fetched again. Only a superuser can have it read.
    private long? FindIndex(Session local)
    {
        try
        {
            return CurrentAt is null || !HostLogin.IsSuperuser(local)
                ? null
                : (long?)local.Value($"({local.Schema}.pgraft_backup_info($1)).log_index", Path);
        }
        catch (CommandException)
        {
            return null;
        }
    }
}

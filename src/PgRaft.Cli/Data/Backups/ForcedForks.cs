// Tells the repository which timelines began with an accepted loss of commits, by an empty file
// beside their history files. Nothing else there tells such a failover from one that lost nothing,
// and a restore to the time before it would silently lack commits that clients had.
// Threading: as Heartbeat. Failure: CommandException or IOException.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Consensus.Recovery;
using EventMarks = PgRaft.Core.Failover.EventMarks;
using FailoverEvent = PgRaft.Core.Failover.FailoverEvent;

namespace PgRaft.Cli.Data;

internal static class ForcedForks
{
    public static string NameOf(uint timeline) => $"{timeline:X8}.forced";

    /// <summary>It comes before each heartbeat, until all repositories have taken the marks.
    /// Earlier forks are marked too, because their primary may not have come so far.</summary>
    public static void Mark(PgBackRest tool, LocalServer server, Session local, uint timeline)
    {
        // A new timeline empties this directory.
        string directory = Heartbeat.DirectoryOf(tool), done = $"{directory}/forks.marked";
        if (Files.Exists(done) || FirstWrite.Read(local) is not { } first
            || timeline <= first.Timeline)
        {
            return;
        }

        var files = new ClusterFiles(directory);
        try
        {
            files.Write(local);
            var forks = Wal.ReadHistory(server.Data, timeline);
            if (Find(SavedHistory.Read(files.State), forks, timeline, first).ToList()
                .FindAll(forced => !TryPush(tool, $"{files.Directory}/{NameOf(forced)}")) is [])
            {
                Files.WritePrivate(done, "");
            }
        }
        finally
        {
            Files.Delete(files.Directory);
        }
    }

    // A repository that is down must not keep the heartbeat from the other.
    private static bool TryPush(PgBackRest tool, string path)
    {
        try
        {
            Files.WritePrivate(path, "");
            tool.Run("archive-push", path);
            return true;
        }
        catch (CommandException)
        {
            return false;
        }
    }

    // An event's position may lie within a record, and so a little after its fork. The history also
    // has earlier generations' events, and the loss with which this one began.
    private static IEnumerable<uint> Find(
        IEnumerable<FailoverEvent> events, Fork[] forks, uint timeline, FirstWrite first) =>
        from change in events
        where change.Marks.HasFlag(EventMarks.LossAccepted)
            && change.AtMs + (change.PauseMs ?? 0) >= first.At.ToUnixTimeMilliseconds()
        from begun in forks.Skip(1).Select(fork => fork.Ended).Append(timeline).Zip(forks)
            .OrderBy(each => Math.Abs((long)each.Second.Lsn - (long)change.ToLsn)).Take(1)
        where begun.First > first.Timeline
        select begun.First;
}

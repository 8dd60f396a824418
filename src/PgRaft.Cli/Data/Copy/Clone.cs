// The copy that a server makes automatically when neither pg_rewind nor a delta can help.
//
// The old data stays until the copy is complete, checked and in place. So does whatever a failed
// rewind has left of it, unless the user deletes that.
// Threading: one thread. Failure: IOException, to be tried again; the unfinished copy is removed.
using System.Globalization;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using static PgRaft.Cli.Data.Exchange;

namespace PgRaft.Cli.Data;

internal sealed class Clone(TaskSettings settings, Places places)
{
    // A copy with this label has every acknowledged commit, so it does not count as a restored
    // backup (restored.c).
    private const string OwnLabel = "pgraft rejoin";

    /// <summary>A copy that cannot fit would fill the disk before it fails, and the member's log
    /// may be on that disk.</summary>
    public static void RequireRoom(Source source, string directory)
    {
        // Every role may measure the tablespace of its own database.
        string[] size = source.Query(
            "SELECT pg_tablespace_size(t.oid) FROM pg_tablespace t JOIN pg_database d "
            + "ON dattablespace = t.oid WHERE spcname = 'pg_default' AND datname = 'postgres'");
        if (long.TryParse(size.FirstOrDefault(), CultureInfo.InvariantCulture, out long needed)
            && Disk.FreeBytesIfBelow(directory, needed) is { } free)
        {
            throw new IOException(
                $"the database has {TextTable.Size(needed)}, and "
                + $"{TextTable.Size(free)} are free beside the old data");
        }
    }

    public void Run(Source source, bool mayUseCommand)
    {
        MakeRoom();
        FinishDeletion();
        RequireRoom(source, ".");
        var command = mayUseCommand && settings.CloneCommand.Trim() != ""
            ? new CloneCommand(settings.CloneCommand)
            : null;
        if (command is not null && source.AskLacksStandbys())
        {
            ServerLog.Write(
                "pgraft.clone_command is not used, because commits wait for a standby",
                "They must not depend on a repository, so the copy comes from the primary.");
            command = null;
        }

        try
        {
            Make(source, command);
        }
        catch (IOException e) when (command is not null)
        {
            // A member must not stay away because something outside the cluster is broken. If the
            // primary cannot be copied either, the note has the first error, and the log both.
            TaskRunner.ThrowIfStopped();
            ServerLog.Write($"the clone command has failed, so the primary is copied: {e.Message}");
            if (!ServerLog.Try(() => Make(source, command: null)))
            {
                throw;
            }
        }

        new Exchange(places).Seal();
    }

    // Users delete Aside to make room. Its WAL and tablespaces may lie on other disks, and are of
    // no use without it.
    private void FinishDeletion()
    {
        if (IsStub && !Files.Exists(Aside))
        {
            places.Of(".").ForEach(places.RemoveEntries);
        }
    }

    private void Make(Source source, CloneCommand? command) =>
        new CopyMaker(places, Copy, command, ServerLog.Write)
        {
            Options = [$"--label={OwnLabel}"],
            HasArchive = settings.HasRestoreCommand,
        }.Run(source, places.Of("."));

    /// <summary>Keeps the old data as Aside. If the data directory holds only a stub, the old data
    /// is in Old, or in Copy if a rewind or a delta had nearly finished.</summary>
    public static void MakeRoom()
    {
        if (IsStub && !Files.Exists(Aside))
        {
            if (Files.Exists(Old))
            {
                Disk.Rename(Old, Aside);
            }
            else if (Files.TryRead($"{Copy}/backup_label") is { } label
                && (label.Contains(Rewind.Label) || label.Contains(Delta.Label)))
            {
                Disk.Rename(Copy, Aside);
            }
        }

        Disk.Remove(Copy);
        Disk.Remove(Old);
    }
}

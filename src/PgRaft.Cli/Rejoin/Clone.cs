// A new copy of the primary's data, for when pg_rewind cannot help.
//
// The old data stays until the copy is complete, checked and in place; also what a rewind that
// failed has left of it. WAL and tablespaces that lie elsewhere are copied beside the old ones.
// Threading: one thread. Failure: IOException, to be tried again; the unfinished copy is removed.
using PgRaft.Cli.Host;
using static PgRaft.Cli.Rejoin.Exchange;

namespace PgRaft.Cli.Rejoin;

internal sealed class Clone(TaskSettings settings, Places places)
{
    // A copy with it has every acknowledged commit, and does not count as restored (restored.c).
    private const string OwnLabel = "pgraft rejoin";

    private const string Tablespaces =
        "SELECT oid, location FROM pg_catalog.pg_tablespace, "
        + "pg_catalog.pg_tablespace_location(oid) location "
        + "WHERE pg_catalog.starts_with(location, '/')";

    public void Run(Source source)
    {
        MakeRoom();
        var taken = places.Of(".");
        string[] mappings = MapTablespaces(source, taken);
        string? wal = taken.Find(place => place.IsWal) is { } own
            ? places.ChooseNew(own.Path, isWal: true, taken)
            : null;
        try
        {
            Fill(source, mappings, wal);

            // The files have the permissions that they had on the primary.
            places.Of(Copy).ForEach(place => Disk.SetOwnModes(place.Path));
            Disk.SetOwnModes(Copy);
            new Exchange(places).Seal();
        }
        catch (IOException)
        {
            foreach (var place in taken.Where(place => place.Link == ""))
            {
                _ = ServerLog.Try(() => places.Empty(place));
            }

            _ = ServerLog.Try(() => Disk.Remove(Copy));
            throw;
        }
    }

    // Beside a stub the old data is in Old, or in Copy if the rewind was all but finished.
    private static void MakeRoom()
    {
        if (IsStub && !Files.Exists(Aside))
        {
            if (Files.Exists(Old))
            {
                Disk.Rename(Old, Aside);
            }
            else if (Files.TryRead($"{Copy}/backup_label")?.Contains(Rewind.Label) == true)
            {
                Disk.Rename(Copy, Aside);
            }
        }

        Disk.Remove(Copy);
        Disk.Remove(Old);
    }

    // For one side of OLD=NEW. The slash keeps a last backslash from hiding that sign.
    private static string Escaped(string path) => $"{path.Replace("=", @"\=")}/";

    // Where this server has a tablespace already, the copy goes beside it; the others go beside
    // where the primary's are.
    private string[] MapTablespaces(Source source, List<Place> taken) =>
    [
        .. source.Query(Tablespaces).Chunk(2).Where(row => row is [_, _]).Select(row =>
        {
            var ours = taken.Find(place => place.Link == $"pg_tblspc/{row[0]}");
            string next = places.ChooseNew(ours?.Path ?? row[1], isWal: false, taken);
            return $"--tablespace-mapping={Escaped(row[1])}={Escaped(next)}";
        }),
    ];

    private void Fill(Source source, string[] mappings, string? wal)
    {
        if (settings.CloneCommand.Trim() != "")
        {
            if (mappings is [])
            {
                FillByCommand(source, wal);
                return;
            }

            ServerLog.Write(
                "pgraft.clone_command is not used, because the database has tablespaces",
                "The command would restore them over the present ones.");
        }

        string[] walOptions = wal is null ? [] : [$"--waldir={wal}"];
        BaseBackup.Take(source, Copy, [$"--label={OwnLabel}", .. mappings, .. walOptions]);
    }

    private void FillByCommand(Source source, string? wal)
    {
        var command = new CloneCommand(settings.CloneCommand);
        if (command.Problem is { } problem)
        {
            throw new IOException(problem);
        }

        ServerLog.Write("running pgraft.clone_command");
        if (!BaseBackup.Restore(source, $"{settings.Data}/{Copy}", command)
            && !settings.HasRestoreCommand)
        {
            throw new IOException(
                "the clone command's backup needs WAL from an archive; set restore_command");
        }

        if (places.Of(Copy) is not [] || Files.TryRead($"{Copy}/tablespace_map") is [_, ..])
        {
            throw new IOException(
                "the clone command's backup has tablespaces that the primary has not; "
                + "take a new backup");
        }

        const string Restored = $"{Copy}/{Wal.Directory}";
        Disk.MakeDirectory(Restored);
        if (wal is not null)
        {
            // It may be on another disk.
            Disk.MakeDirectory(wal);
            Disk.MakeDirectory($"{wal}/archive_status");
            foreach (string name in Files.Names(Restored).Where(n => Wal.TimelineOf(n) is not null))
            {
                TaskRunner.ThrowIfStopped();
                Disk.Create($"{wal}/{name}", Files.ReadBytes($"{Restored}/{name}"));
            }

            Disk.Remove(Restored);
            Disk.SetLink(Restored, wal);
        }
    }
}

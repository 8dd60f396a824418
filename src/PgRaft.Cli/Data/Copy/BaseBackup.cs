// Fills a directory with the primary's data, and checks that the result really is the primary's.
// The postmaster's task, join and reinit use it. The data comes from pg_basebackup, or from the
// administrator's command.
//
// A command may deliver an older backup, even one from before a failover. Such a backup is accepted
// if its position lies on the primary's history.
// Threading: one thread. Failure: IOException, or whatever the runner throws; the caller removes
// the directory.
using System.Globalization;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal static partial class BaseBackup
{
    private static readonly string[] Essentials =
        ["PG_VERSION", "base", "pg_xact", ControlFile.Name, "backup_label"];

    /// <summary>The result is not flushed.</summary>
    public static void Take(Source source, string directory, params string[] options)
    {
        source.Run(new(
            "pg_basebackup",
            [
                "--no-sync", "--no-password", "--checkpoint=fast", "--progress",
                $"--pgdata={directory}", $"--dbname={source.ConnInfo}", .. options,
            ]));
        source.RequireOwn(directory);
    }

    /// <summary>Has a backup restored. The result is not flushed. It returns whether the backup
    /// contains the WAL with which its recovery begins.</summary>
    public static bool Restore(Source source, string directory, Action fill)
    {
        Disk.MakeDirectory(directory, 0b111_000_000);
        fill();
        if (Files.IsLink(directory) || Files.IsLink($"{directory}/{Wal.Directory}")
            || Layout.FindUnknownLink(directory) is not null)
        {
            throw new IOException("the clone command has left links in place of directories");
        }

        // backup_label is required: without it, files that were copied from a running server would
        // pass for a consistent database.
        if (Essentials.FirstOrDefault(name => !Files.Exists($"{directory}/{name}")) is { } missing)
        {
            throw new IOException($"the clone command has left no base backup: it lacks {missing}");
        }

        var label = LabelFields().Match(Files.TryRead($"{directory}/backup_label")!);
        var control = source.ReadControl(directory);
        if (!label.Success || control is null)
        {
            throw new IOException(
                "the clone command has left a damaged backup_label or pg_control");
        }

        uint timeline = Math.Max(
            control.Timeline, uint.Parse(label.Groups[3].Value, CultureInfo.InvariantCulture));
        ulong lsn = Math.Max(control.Lsn, Wal.ParseLsn(label.Groups[2].Value)!.Value);
        var found = Identity.Of(control.SystemId, timeline, Wal.ReadHistory(directory, timeline));
        return FindDifference(found, lsn, source.Identity, source.History) is { } difference
            ? throw new OtherDataException(directory, difference)
            : Files.Exists($"{directory}/{Wal.Directory}/{label.Groups[1].Value}");
    }

    /// <summary>Returns the difference as a clause, or null if the backup lies on the primary's
    /// history.</summary>
    /// <param name="backup">Its fork position is 0 if it has no history file.</param>
    /// <param name="lsn">The position that the backup is known to reach.</param>
    /// <param name="primary">The primary's present identity.</param>
    /// <param name="history">The primary's earlier timelines.</param>
    public static string? FindDifference(
        Identity backup, ulong lsn, Identity primary, Fork[] history)
    {
        Fork[] line = [.. history, new(primary.Timeline, ulong.MaxValue)];
        int index = Array.FindIndex(line, fork => fork.Ended == backup.Timeline);
        if (index < 0)
        {
            return backup.DifferenceFrom(primary);
        }

        var expected = Identity.Of(primary.SystemId, backup.Timeline, line[..index]);
        return (backup.ForkLsn == 0 ? backup with { ForkLsn = expected.ForkLsn } : backup)
                .DifferenceFrom(expected)
            ?? (lsn >= expected.ForkLsn && lsn < line[index].Lsn
                ? null
                : $"the primary's history does not have {Wal.Format(lsn)} on timeline "
                    + $"{backup.Timeline}");
    }

    [GeneratedRegex(
        @"(?s)^START WAL LOCATION: \S+ \(file ([0-9A-F]{24})\)\n"
        + @"CHECKPOINT LOCATION: ([0-9A-F]{1,8}/[0-9A-F]{1,8})\n"
        + @".*\nSTART TIMELINE: ([0-9]{1,9})\n")]
    private static partial Regex LabelFields();
}

// The options of backup, restore and rotate, with their help.
// Threading: one thread. Failure: none.
using System.CommandLine;
using static PgRaft.Cli.Member.Options;

namespace PgRaft.Cli.Member;

internal static class BackupOptions
{
    public static readonly Option<string> Repo = Text(
        "--repo", "PLACE",
        "A directory that all servers share, or s3://, gs:// or azure:// with bucket and path.");

    public static readonly Option<string> RepoOptions = Text(
        "--repo-options", "FILE", "A file with options of pgBackRest, such as repo1-s3-key=KEY.");

    public static readonly Option<string> Every = Text(
        "--every", "TIME", "How often a backup is made. Default: 1d.");

    public static readonly Option<string> Schedule = Text(
        "--schedule", "CRON", "In place of --every: a time such as 02:30, or '30 2 * * 1-5'.");

    public static readonly Option<string> ScheduleZone = Text(
        "--time-zone", "NAME", "That of --schedule, such as Europe/Berlin. Default: this host's.");

    public static readonly Option<string> SecondRepo = Text(
        "--second-repo", "PLACE", "Another repository that gets all WAL and backups, or none.");

    public static readonly Option<string> SecondRepoOptions = Text(
        "--second-repo-options", "FILE", "Like --repo-options, for the second repository.");

    public static readonly Option<string> UseTuning = Text(
        "--tuning", "on|off", "Archive and back up in parallel. Default: on for a new set-up.");

    public static readonly Option<string> ArchiveOverflow = Text(
        "--archive-overflow", "pause|gap", "What happens when unarchived WAL nearly fills a disk.");

    public static readonly Option<string> Keep = Text(
        "--keep", "TIME", "How far back one can restore, such as 8w or 6months. Default: 14d.");

    public static readonly Option<string> VerifyEvery = Text(
        "--verify-every", "TIME", "How often a restore is tested, or never. Default: 30d.");

    public static readonly Option<bool> Full = new("--full")
    {
        Description = "Save all files, and not only those that have changed.",
    };

    public static readonly Option<string> ToTime = Text(
        "--to", "TIME", "Such as '2026-03-01 14:05', 'yesterday 18:00' or '10 minutes ago'.");

    public static readonly Option<string> ToPoint = Text(
        "--to-point", "NAME", "A restore point, of pg_create_restore_point().");

    public static readonly Option<string> OfGeneration = Text(
        "--generation", "NAME", "One that backup list shows. Default: the one that served then.");

    public static readonly Option<bool> TakeBack = new("--back")
    {
        Description = "Take the last restore back: restore the generation that it has replaced.",
    };

    public static readonly Option<string> Label = Text(
        "--backup", "LABEL", "The backup to begin with. Default: the newest that fits.");

    public static readonly Option<bool> AsCopy = new("--copy")
    {
        Description = "Make a single server in -D, which archives nothing and contacts no host.",
    };

    public static readonly Option<bool> Separate = new("--separate")
    {
        Description = "Begin a second cluster, as for staging. It only reads the repository.",
    };

    public static readonly Option<bool> TakeOver = new("--take-over")
    {
        Description = "The old cluster is gone: carry its backups on, without watching for it.",
    };

    public static readonly Option<bool> AcceptGap = new("--accept-loss")
    {
        Description = "Also if the WAL ends at a gap in the archive.",
    };

    public static readonly Argument<string> RotatedContact = new("HOST")
    {
        Description = "Only on a witness: a server, as the first command has printed it.",
        Arity = ArgumentArity.ZeroOrOne,
    };
}

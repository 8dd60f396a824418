// What pg_control says. Its layout changes with PostgreSQL's version, so pg_controldata reads it.
// Threading: immutable. Failure: a program that cannot be run throws; it is not taken for a file
// that is missing.
using System.Globalization;

namespace PgRaft.Cli.Host;

internal sealed class ControlFile(string[] lines)
{
    public const string Name = "global/pg_control";

    private const int LeastBytes = 512;

    public ulong SystemId => Number("Database system identifier");

    public bool IsShutDown =>
        Field("Database cluster state") is "shut down" or "shut down in recovery";

    public uint RecoveryTimeline => (uint)Number("Min recovery ending loc's timeline");

    public uint Timeline =>
        Math.Max(RecoveryTimeline, (uint)Number("Latest checkpoint's TimeLineID"));

    /// <summary>The data has at least the WAL up to there.</summary>
    public ulong Lsn => Math.Max(
        Wal.ParseLsn(Field("Latest checkpoint location")) ?? 0,
        Wal.ParseLsn(Field("Minimum recovery ending location")) ?? 0);

    public ulong SegmentBytes => Number("Bytes per WAL segment");

    /// <summary>Null = there is none, or it is damaged.</summary>
    public static ControlFile? Read(IToolRunner runner, string directory)
    {
        // pg_controldata fails on a file that is cut short.
        if (Files.Find($"{directory}/{Name}") is null or { IsPlainFile: true, Size: < LeastBytes })
        {
            return null;
        }

        // Which stream has the warning about the checksum depends on the version.
        string text = runner.Run(new("pg_controldata", "--pgdata", directory)
        {
            Environment = ["LC_ALL=C", "PG_COLOR=never"],
            HasAnswer = true,
            AnswersWithWarnings = true,
            MustFinish = true,
        });
        return text.Contains("CRC checksum does not match", StringComparison.Ordinal)
            ? null
            : new(text.Split('\n'));
    }

    public string Field(string label) =>
        lines.FirstOrDefault(line => line.StartsWith($"{label}:", StringComparison.Ordinal))
            ?[(label.Length + 1)..].Trim()
        ?? throw new IOException($"pg_controldata has not printed \"{label}\"");

    private ulong Number(string label) => ulong.Parse(Field(label), CultureInfo.InvariantCulture);
}

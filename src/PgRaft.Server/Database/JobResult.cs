// The file "jobs" in data_dir: a line for each background job that this host has to run. The
// program writes it (JobRunner.cs), and the core reads it with the inspection.
//
// Why the core judges: a job that hangs, or is never started, cannot report that itself. So each
// line says how long the next success may take, and silence becomes a finding.
// Threading: immutable. Failure: a line that cannot be read is ignored.
using System.Globalization;

using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

/// <summary>The last result of a job. Times are Unix seconds.</summary>
/// <param name="Name">The job's name.</param>
/// <param name="Since">When it last succeeded or, if it never has, first began.</param>
/// <param name="HasSucceeded">Whether it has ever succeeded.</param>
/// <param name="Due">When it is to run next.</param>
/// <param name="PatienceSeconds">How long after <see cref="Since"/> it counts as stalled.</param>
/// <param name="Problem">Why its last run failed; empty if it did not.</param>
internal sealed record JobResult(
    string Name, long Since, bool HasSucceeded, long Due, long PatienceSeconds, string Problem)
{
    public const string FileName = "jobs";

    private const int MostProblemBytes = 400;
    private const int MostJobs = 32;

    /// <summary>See <see cref="JudgedAt"/>.</summary>
    public bool IsStalled { get; private init; }

    public string Line => string.Create(
        CultureInfo.InvariantCulture,
        $"{Name}\t{Since}\t{(HasSucceeded ? 1 : 0)}\t{Due}\t{PatienceSeconds}\t"
            + $"{Words.OneLine(Problem, MostProblemBytes)}\n");

    public static JobResult[] Parse(string? text) =>
    [
        .. (text ?? "").Split('\n').Select(line => Of(line.Split('\t'))).OfType<JobResult>()
            .DistinctBy(job => job.Name).Take(MostJobs),
    ];

    /// <param name="now">Unix seconds.</param>
    /// <param name="upSeconds">How long the worker has run. The time before does not count, because
    /// no job runs while the server is down.</param>
    public JobResult JudgedAt(long now, long upSeconds) =>
        this with { IsStalled = Math.Min(now - Since, upSeconds) >= PatienceSeconds };

    private static JobResult? Of(string[] fields) => fields.Length >= 6
        && long.TryParse(fields[1], CultureInfo.InvariantCulture, out long since)
        && long.TryParse(fields[3], CultureInfo.InvariantCulture, out long due)
        && long.TryParse(fields[4], CultureInfo.InvariantCulture, out long patience)
            ? new(fields[0], since, fields[2] == "1", due, patience, fields[5])
            : null;
}

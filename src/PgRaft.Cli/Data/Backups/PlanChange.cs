// What "pgraft backup setup" or a container's file asks for, and the plan that follows from it.
// What is not mentioned keeps its value, or gets the default if backups are not set up yet.
// Threading: immutable. Failure: CommandException, before anything has changed.
using System.Text.Json.Serialization;

namespace PgRaft.Cli.Data;

/// <summary>The options as the user has written them.</summary>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record BackupWish(
    string? Repo, string? OptionsFile = null, string? Every = null, string? Keep = null,
    string? VerifyEvery = null, string? Schedule = null, string? TimeZone = null,
    string? SecondRepo = null, string? SecondOptionsFile = null, string? Tuning = null)
{
    /// <summary>Returns a text that changes with the wish and its files. For a wish of release 1.3
    /// it is that release's, so that an upgrade does not apply the wish again.</summary>
    public string Describe()
    {
        string name = $"{Repo}".Trim().TrimEnd('/');
        string options =
            Data.OptionsFile.Read(OptionsFile).Unfiltered(RepositoryPlace.OptionsOf(name));
        return $"RepositoryPlace {{ Name = {name}, "
            + $"Options = {options} }} BackupWish {{ Repo = {Repo}, "
            + $"OptionsFile = {OptionsFile}, Every = {Every}, Keep = {Keep} }}"
            + (this == new BackupWish(Repo, OptionsFile, Every, Keep) ? "" : $"{this}")
            + (SecondOptionsFile is null ? "" : File.ReadAllText(SecondOptionsFile));
    }
}

internal sealed class PlanChange
{
    private readonly BackupWish _wish;
    private readonly RepositoryPlace? _place;
    private readonly string? _every;
    private readonly string? _verifyEvery;
    private readonly bool? _isTuned;

    /// <summary>Reads the caller's files, so it must run before root becomes the server's
    /// user.</summary>
    public PlanChange(BackupWish wish, Output? output)
    {
        _wish = wish switch
        {
            { Repo: null, OptionsFile: not null } => throw RepositoryPlace.NeedsName("--repo"),
            { SecondRepo: null, SecondOptionsFile: not null } =>
                throw RepositoryPlace.NeedsName("--second-repo"),
            { Every: not null, Schedule: not null } =>
                throw Usage("--every and --schedule exclude each other", "Give one of them."),
            _ => wish,
        };
        KeepDays = wish.Keep is null ? null : BackupPeriod.KeepDays(wish.Keep);
        _every = wish.Every is null ? null : BackupPeriod.Every(wish.Every);
        _verifyEvery = BackupPeriod.VerifyEvery(wish.VerifyEvery ?? "never");
        _isTuned = wish.Tuning?.Trim().ToLowerInvariant() switch
        {
            null => null,
            "on" or "true" => true,
            "off" or "false" => false,
            _ => throw Usage($"--tuning cannot be \"{wish.Tuning}\"", "Give on or off."),
        };

        var file = OptionsFile.Read(wish.OptionsFile);
        _place = wish.Repo is null
            ? null
            : RepositoryPlace.Parse(wish.Repo, file, isForWriting: true, output);
        if (wish.SecondRepo is not null && !BackupPeriod.IsNone(wish.SecondRepo))
        {
            if (wish.SecondOptionsFile is null && file.HasSeveralRepositories)
            {
                _wish = wish with { SecondOptionsFile = wish.OptionsFile };
            }
            else
            {
                file = OptionsFile.Read(wish.SecondOptionsFile);
            }

            Second = RepositoryPlace.Parse(
                wish.SecondRepo, file with { IsOfSecond = true }, isForWriting: true, output);
        }
    }

    public int? KeepDays { get; }

    public RepositoryPlace? Second { get; }

    public bool IsEmpty => _wish == new BackupWish(Repo: null);

    /// <param name="before">The present plan, or null if there is none.</param>
    /// <param name="program">The path of pgBackRest.</param>
    /// <param name="isInTable">The plan must fit the table of the extension's version 1.3.</param>
    public BackupPlan Apply(BackupPlan? before, string program, bool isInTable)
    {
        before ??= new(
            _place ?? throw BackupPlan.NotSetUp(), program, BackupPlan.UsualEvery,
            BackupPlan.UsualKeepDays)
        {
            VerifyEvery = isInTable ? null : BackupPlan.UsualVerifyEvery,
            IsTuned = !isInTable,
        };
        var schedule = ScheduleAfter(before.Schedule);

        // A repository that changes its rank needs no file to keep its options.
        static RepositoryPlace? Known(RepositoryPlace? place, string? file, RepositoryPlace? old) =>
            file is null && place?.Location == old?.Location ? old : place;

        var plan = before with
        {
            Place = Known(_place, _wish.OptionsFile, before.Second) ?? before.Place,
            Second = _wish.SecondRepo is null
                ? before.Second
                : Known(Second, _wish.SecondOptionsFile, before.Place),
            Program = program,
            Schedule = schedule,
            Every = schedule is null
                ? _every ?? before.Every
                : Duration.ToSql(schedule.LongestPause()),
            KeepDays = KeepDays ?? before.KeepDays,
            VerifyEvery = _wish.VerifyEvery is null ? before.VerifyEvery : _verifyEvery,

            // Only asynchronous archiving continues into one repository while the other is down.
            IsTuned = _isTuned
                ?? (before.IsTuned || (Second is not null && before.Second is null)),
        };
        if (plan.Place.IsAt(plan.Second))
        {
            throw Usage(
                $"{plan.Place.Location} cannot be both repositories",
                "Give --second-repo another place, or none.");
        }

        return !isInTable || plan == new BackupPlan(plan.Place, program, plan.Every, plan.KeepDays)
            ? plan
            : throw new CommandException(
                ExitCode.Refused, "these options need the extension's version 1.4",
                "Finish the upgrade, and run ALTER EXTENSION pgraft UPDATE.");
    }

    private static CommandException Usage(string problem, string hint) =>
        new(ExitCode.Usage, problem, hint);

    private BackupSchedule? ScheduleAfter(BackupSchedule? before)
    {
        var kept = _every is null ? before : null;
        return _wish is { Schedule: null, TimeZone: null } ? kept
            : (_wish.Schedule ?? kept?.Cron) is { } cron
                ? BackupSchedule.Parse(cron, _wish.TimeZone ?? before?.Zone)
            : throw Usage("--time-zone needs --schedule", "Give a time of day too.");
    }
}

// What "pgraft backup setup" or a container's file asks for, and the plan that follows from it.
// What is not mentioned keeps its value, or gets the default if backups are not set up yet.
// Threading: immutable. Failure: CommandException, before anything has changed.
using System.Text.Json.Serialization;

namespace PgRaft.Cli.Data;

/// <summary>The options as the user has written them.</summary>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record BackupWish(
    string? Repo, string? OptionsFile = null, string? Every = null, string? Keep = null,
    string? VerifyEvery = null)
{
    /// <summary>Returns a text that changes with the wish and its files. For a wish of release 1.3
    /// it is that release's, so that an upgrade does not apply the wish again.</summary>
    public string Describe()
    {
        var place = RepositoryPlace.Read(Repo, OptionsFile);
        return $"RepositoryPlace {{ Name = {Repo?.Trim().TrimEnd('/')}, "
            + $"Options = {place?.Options} }} BackupWish {{ Repo = {Repo}, "
            + $"OptionsFile = {OptionsFile}, Every = {Every}, Keep = {Keep} }}"
            + (this == new BackupWish(Repo, OptionsFile, Every, Keep) ? "" : $"{this}");
    }
}

internal sealed class PlanChange
{
    private readonly BackupWish _wish;
    private readonly RepositoryPlace? _place;
    private readonly string? _every;
    private readonly string? _verifyEvery;

    /// <summary>Reads the caller's files, so it must run before root becomes the server's
    /// user.</summary>
    public PlanChange(BackupWish wish, Output? output)
    {
        _wish = wish;
        KeepDays = wish.Keep is null ? null : BackupPeriod.KeepDays(wish.Keep);
        _every = wish.Every is null ? null : BackupPeriod.Every(wish.Every);
        _verifyEvery = BackupPeriod.VerifyEvery(wish.VerifyEvery ?? "never");
        if (wish is { Repo: null, OptionsFile: not null })
        {
            throw RepositoryPlace.NeedsName("--repo");
        }

        var file = OptionsFile.Read(wish.OptionsFile);
        _place = wish.Repo is null
            ? null
            : RepositoryPlace.Parse(wish.Repo, file, isForWriting: true, output);
    }

    public int? KeepDays { get; }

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
        };
        var plan = before with
        {
            Place = _place ?? before.Place,
            Program = program,
            Every = _every ?? before.Every,
            KeepDays = KeepDays ?? before.KeepDays,
            VerifyEvery = _wish.VerifyEvery is null ? before.VerifyEvery : _verifyEvery,
        };
        return !isInTable || plan == new BackupPlan(plan.Place, program, plan.Every, plan.KeepDays)
            ? plan
            : throw new CommandException(
                ExitCode.Refused, "these options need the extension's version 1.4",
                "Finish the upgrade, and run ALTER EXTENSION pgraft UPDATE.");
    }
}

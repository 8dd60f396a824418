// Tries a repository on every server's host before it becomes part of the plan.
//
// The primary archives a file. Each standby reads that and archives one of its own, which the
// primary reads. So a directory that is not shared, is read-only, or has another owner on one host
// is found. A new repository is tried in a directory below it, because pgBackRest fixes the
// database and the passphrase with its first file, and a refusal must leave both open.
// Threading: one thread, on any member's host; the tasks run as their servers do. Failure:
// CommandException; the plan and the hosts' configurations are as before.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;

namespace PgRaft.Cli.Commands;

internal sealed class PlanTrial(LocalServer server, Output output)
{
    /// <summary>The task's request is a sealed plan with the fields of a step.</summary>
    public const string Task = "try-plan";

    private const string Subdirectory = "pgraft-trial";
    private const string Begin = "begin";
    private const string Exchange = "exchange";
    private const string End = "end";

    public static readonly TimeSpan Limit = TimeSpan.FromMinutes(3);

    private static readonly TimeSpan StallLimit = TimeSpan.FromMinutes(2);

    private readonly ClusterAccess _cluster = new(server, output);

    /// <param name="plan">A plan with one repository.</param>
    /// <param name="isNew">Nothing was ever archived there.</param>
    public void Run(BackupPlan plan, bool isNew)
    {
        string Request(string step, IEnumerable<TrialFile> files, TrialFile? own = null)
        {
            var request = plan.ToJson();
            (request["step"], request["is_new"], request["own"]) = (step, isNew, own?.Name);
            request["files"] = new JsonArray([.. files.Select(file => (JsonNode)file.Name)]);
            return PlanKeys.In(server.Home).Seal(request.ToJsonString());
        }

        using var primary = _cluster.OpenPrimary();
        bool hasTasks = primary.MayCall("pgraft.run_task");
        void OnPrimary(string request) => _ = hasTasks
            ? Ask(primary, request)
            : BackupRun.OnPrimary(_cluster, Task, request, Answer);

        List<TrialFile> files = [TrialFile.New()];
        try
        {
            OnPrimary(Request(Begin, [], files[0]));
            foreach (var member in Servers(primary).Where(m => hasTasks && m.Role != "primary"))
            {
                files.Add(TrialFile.New());
                OnStandby(member, plan.Place, Request(Exchange, [files[0]], files[^1]));
            }

            OnPrimary(Request(Exchange, files));
        }
        finally
        {
            try
            {
                OnPrimary(Request(End, files));
            }
            catch (CommandException e)
            {
                output.Step("Warning", $"files of the trial may be left: {e.Message}");
            }
        }
    }

    /// <summary>Has each server take the stored plan over, and use it once.</summary>
    public void RequireReach()
    {
        using var primary = _cluster.OpenPrimary();
        string lsn = (string)primary.Value("pg_current_wal_lsn()")!;
        foreach (var member in Servers(primary))
        {
            string? problem = Wait.Get(output, StallLimit, () =>
            {
                using var session = Open(member);
                return session.IsTrue(
                    "pg_is_in_recovery() AND pg_last_wal_replay_lsn() < $1::pg_lsn", lsn)
                    ? throw Lags(member)
                    : (string?)session.Value("pgraft.try_repository()");
            });
            output.Step("Repo", problem is null
                ? $"node {member.NodeId} reaches it"
                : throw Unreached(ExitCode.Unfinished, member, problem));
        }
    }

    /// <summary>The work of <see cref="Task"/>.</summary>
    public string Answer(string text)
    {
        var request = JsonNode.Parse(PlanKeys.In(server.Home).Open(text) ?? throw NotSealed())!;
        var (plan, step) = (BackupPlan.Of(request), (string)request["step"]!);
        bool isNew = (bool)request["is_new"]!;
        var files = request["files"]!.AsArray().Select(name => new TrialFile($"{name}")).ToList();
        using var local = HostLogin.Open(server);
        if (isNew && step != Exchange)
        {
            // At the beginning, this deletes what an interrupted trial has left.
            using var whole = new RepositoryView(plan, server, local, "trial");
            whole.Tool.Run("repo-rm", "--recurse", Subdirectory);
        }

        // Each trial has a directory of its own, named after its first file. Some object stores
        // keep the empty directories of an earlier one, and pgBackRest refuses to begin there.
        string first = files is [] ? (string)request["own"]! : files[0].Name;
        string directory = $"{Subdirectory}/{first}";
        using var view = new RepositoryView(
            isNew ? plan.With(plan.Place.Below(directory)) : plan, server, local, "trial");
        if (step != End)
        {
            if (step == Begin)
            {
                view.Tool.Run("stanza-create");
            }

            files.ForEach(file => file.Read(view.Tool));
            if ((string?)request["own"] is { } own)
            {
                plan.Schedule?.RequireZone();
                RequireValidOptions(view.Tool);
                new TrialFile(own).Write(view.Tool);
            }
        }
        else if (!isNew)
        {
            string archive = Catalog.Read(view.Tool).Archive;
            files.ForEach(file => file.Delete(view.Tool, archive));
        }

        return step;
    }

    public static CommandException NotSealed() =>
        new(ExitCode.Refused, "the plan was not sealed with this cluster's secret");

    // pgBackRest checks only the options of the command at hand, also for that command's help.
    private static void RequireValidOptions(PgBackRest tool)
    {
        List<string> warnings = [];
        foreach (string command in
            (string[])["backup", "expire", "restore", "archive-push", "archive-get"])
        {
            (tool with { Warn = warnings.Add }).Run("help", command);
        }

        if (warnings.Where(w => w.Contains("configuration file contains", StringComparison.Ordinal))
            .Distinct().ToArray() is [_, ..] ignored)
        {
            throw new CommandException(
                ExitCode.Usage, $"pgBackRest would ignore options: {string.Join("; ", ignored)}",
                "Correct or delete those lines.");
        }
    }

    // The task's own limit comes first, so a repository that hangs is not blamed on the server.
    private static string Ask(Session session, string request)
    {
        session.Seconds = (int)Limit.TotalSeconds + Session.Patient;
        return HostTask.Run(session, Task, request);
    }

    private static CommandException Lags(MemberRow member) =>
        new(ExitCode.Unavailable, $"node {member.NodeId} has not caught up");

    private static CommandException Unreached(ExitCode code, MemberRow member, string cause) => new(
        code, $"node {member.NodeId} does not reach the repository",
        "Every server's host needs pgBackRest, and must read and write the same repository: a "
            + "directory must be shared.",
        cause);

    private void OnStandby(MemberRow member, RepositoryPlace place, string request)
    {
        try
        {
            using var session = Wait.Get(output, StallLimit, () => Open(member));
            Ask(session, request);
        }
        catch (CommandException e)
        {
            throw Unreached(ExitCode.Refused, member, $"{place.Location}: {e.Message}");
        }
    }

    private Session Open(MemberRow member) =>
        _cluster.Login!.Open(member.Server ?? throw Lags(member), Session.Patient);

    // Read replicas are left out, because they never archive, and may be delayed by hours.
    private IEnumerable<MemberRow> Servers(Session primary) =>
        _cluster.Members(primary).Where(member => member.Role is not ("witness" or "replica"));
}

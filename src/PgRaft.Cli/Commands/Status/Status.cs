// pgraft status: the database as a member that hears the leader sees it. If no member does, the
// state is "unknown", and the table says whose view it shows.
// Threading: one thread. Failure: none; the exit code tells the state.
using System.Text.Json;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed class Status(ClusterAccess cluster, Output output)
{
    private static readonly TimeSpan WatchInterval = TimeSpan.FromSeconds(1);

    public ExitCode Run(bool isWatching) => CodeOf(Show(Read, TextOf, isWatching, output));

    /// <summary>Prints a status once and returns it, or prints it again and again.</summary>
    public static JsonObject Show(
        Func<JsonObject> read, Func<JsonObject, string> textOf, bool isWatching, Output output)
    {
        while (isWatching)
        {
            var next = read();
            output.ClearScreen();
            output.Result(next, $"{DateTime.UtcNow:HH:mm:ss} UTC\n{textOf(next)}\n");
            Wait.Pause(WatchInterval);
        }

        var status = read();
        output.Result(status, textOf(status));
        return status;
    }

    public static ExitCode CodeOf(JsonObject database) =>
        SummaryRow.Of(database) switch
        {
            { TakesWrites: not true } => ExitCode.Unavailable,
            { State: "healthy" } when database["problems"] is not JsonArray { Count: > 0 } =>
                ExitCode.Done,
            _ => ExitCode.Degraded,
        };

    private JsonObject Read()
    {
        var answers = cluster.Ask();
        var problems = answers.Select(a => a.Problem).OfType<string>().ToList();
        var status = answers[0].Database ?? new JsonObject
        {
            ["state"] = "unknown",
            ["takes_writes"] = null,
            ["reason"] = "no member answers",
            ["reason_code"] = ReasonCodes.NoAnswer,
        };
        RestoreReason.Apply(status, cluster.Server);
        (status["members"], status["poolers"]) = (new JsonArray(), new JsonArray());
        (status["generation"], status["living_primary"]) = (answers[0].Generation?.Text, null);
        using var session = answers[0].Session;
        try
        {
            if (session is not null)
            {
                // Without a leader, the views would wait for an election, so the timeout is short.
                session.Execute(
                    $"SET pgraft.request_timeout = {(answers[0].IsInformed ? 1000 : 100)}");
                status["living_primary"] =
                    answers[0].IsInformed ? null : LivingPrimary.SeenFrom(session);
                status["rules"] = session.Row("""
                    SELECT mode, standbys_in_force,
                        extract(epoch FROM failover_after)::float8 AS failover_after_seconds
                    FROM pgraft.failover
                    """);
                var members = cluster.Members(session);
                WithdrawIfLeaderless(status, members);
                status["members"] = WithHosts(members, session);
                PoolerReport.Qualify(status, cluster, session);
                status["poolers"] = session.HasPoolers
                    ? session.Rows("SELECT * FROM pgraft.poolers ORDER BY address, name")
                    : [];
                status["operations"] = RunningOperations.Read(session);
                status["site_change"] = SiteRecord.Describe(session, members);
                var backups = BackupState.Read(session);
                status["backups"] = backups?.ToJson();
                BackupReport.Qualify(status, backups);
                status["running_backup"] = RunningBackup.Read(session);
                status["old_data"] = AsideReport.Read(session, status);
                status["file_differences"] = Fulfilled.JsonOf(Fulfilled.Read(session).Differences);
                Warmth.AddTo(status["members"]!.AsArray(), cluster, session);
                Builds.AddTo(status["members"]!.AsArray(), session);
            }
        }
        catch (CommandException e)
        {
            problems.Add($"node {status["seen_by"]}: {e.Message}");
        }

        status["activity"] = cluster.Activity?.Text;
        AddOwnState(status, answers[0].IsInformed, answers[0].IsRemoved);
        status["problems"] = new JsonArray([.. problems.Select(p => JsonValue.Create(p))]);
        return status;
    }

    // The state is the leader's last word, which can be a second old. The members are asked of the
    // leader afterwards, so they can show that this word no longer counts.
    private static void WithdrawIfLeaderless(JsonObject status, MemberRow[] members)
    {
        if (SummaryRow.Of(status).TakesWrites != true || !members.LackLeader())
        {
            return;
        }

        (status["state"], status["reason_code"]) = ("unknown", ReasonCodes.NoLeader);
        status["reason"] = "the leader has just stopped answering this member";
        (status["takes_writes"], status["primary_id"]) = (null, null);
        status["survives"] = status["survives_servers"] = status["needed_zones"] = null;
    }

    // Adds what only this host's files tell.
    private void AddOwnState(JsonObject status, bool isInformed, bool isRemoved)
    {
        (status["unfinished"], status["is_outside"]) = (null, false);
        try
        {
            var journal = Journal.Read(cluster.Server);
            status["unfinished"] = FindUnfinished(isRemoved);

            // A standby that an upgrade has removed is its way back, and must not be replaced.
            status["is_outside"] = (cluster.IsLeftBehind
                    && !(isRemoved && HostTrial.FindBeginning(cluster.Server) is not null))
                || (isInformed && IsOutside(status["members"]!.AsArray(), journal));
            status["unfinished"] ??= isInformed && AwaitsPromotion(status, journal)
                ? "This server is the only member, and is not promoted. If \"pgraft recover\" was "
                    + "interrupted, run it again."
                : null;
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            status["unfinished"] =
                $"Whether a command is unfinished on this host is unknown: {e.Message}";
        }
    }

    private string? FindUnfinished(bool isRemoved) =>
        UpgradeOperation.Read(cluster.Server) is { } upgrade
        && UpgradeOperation.Continue(upgrade, null!, output).FindRivals().Running is [var rival, ..]
            ? $"The cluster has begun again at {rival}, without this host's upgrade. Get a token "
                + $"there, and run \"{UpgradeProgress.FollowCommand}\" here."
            : Unfinished.On(cluster.Server).FirstOrDefault() is { } begun
            ? $"\"{begun.Command}\" has not finished on this host. Unless it is still running, run "
                + $"it {begun.Ways}"
            : isRemoved && HostTrial.FindBeginning(cluster.Server) is { } time
            ? $"A major upgrade has begun at {TextTable.Time(time)}. When the primary has finished "
                + $"it, run the command that it prints: \"{UpgradeProgress.FollowCommand}\"."
            : null;

    // A recovery on a member keeps no journal, and this is the state between its two steps.
    private static bool AwaitsPromotion(JsonObject status, Journal? journal) =>
        (bool?)status["takes_writes"] == false && (bool?)status["is_outside"] == false
        && status["members"]!.AsArray().Where(m => (string?)m!["role"] != MemberRows.Replica)
            .ToArray() is [{ } only]
        && (int?)only["node_id"] == journal?.Membership.Member.NodeId
        && ((string?)only["role"] != "primary"
            || (string?)status["reason_code"] == ReasonCodes.NoCandidate);

    // After a recovery the others may answer for a cluster that this server is no longer part of,
    // and another host may have its node id there.
    private static bool IsOutside(JsonArray members, Journal? journal) =>
        members.Count > 0 && journal is { Progress.IsDone: true, Membership.Member: var own }
        && !members.As(ViewJson.Default.NodeRowArray)
            .Any(m => m.NodeId == own.NodeId && (m.Host ?? own.Address) == own.Address);

    // A witness has no server and so no address, and that of a silent server may not be known.
    private static JsonArray WithHosts(MemberRow[] rows, Session session)
    {
        var members =
            JsonSerializer.SerializeToNode(rows, ViewJson.Default.MemberRowArray)!.AsArray();
        var nodes = session.Rows("SELECT node_id, address FROM pgraft.nodes");
        foreach (var member in members)
        {
            member!["host"] = (string?)nodes.FirstOrDefault(
                n => (int)n!["node_id"]! == (int)member["node_id"]!)?["address"];
        }

        return members;
    }

    public static string TextOf(JsonObject status)
    {
        List<string> lines =
            [$"{status["cluster"] ?? "pgraft"}: {status["state"]}: {status["reason"]}"];
        if (status["survives"] is { } survives && status["rules"] is { } rules)
        {
            lines.Add($"Mode {rules["mode"]}; standbys that a commit waits for: "
                + $"{rules["standbys_in_force"]}. "
                + ((string?)survives == "no loss"
                    ? "Writes stop if any server is lost now."
                    : $"Survives now: {survives}."));
        }

        if (status["members"] is JsonArray { Count: > 0 } members)
        {
            lines.Add(SummaryRow.Of(status).State == "unknown"
                ? $"\nAs far as node {status["seen_by"]} knows:"
                : "");
            lines.Add(TextTable.Of(
                members, ("NODE", m => m["node_id"]), ("ZONE", m => m["zone"]),
                ("ADDRESS", m => m["address"] ?? m["host"]), ("ROLE", m => m["role"]),
                ("COMMITS", m => m["sync"]), ("LAG", LagOf), ("WARM", Warmth.TextOf),
                ("BUILD", m => Builds.TextOf(m, members)), ("NOTE", m => m["note"])));
            lines.AddRange(Warmth.LinesOf(members));
        }

        if (status["poolers"] is JsonArray { Count: > 0 } poolers)
        {
            lines.AddRange(["", TextTable.Of(
                poolers, ("POOLER", p => p["name"]), ("ADDRESS", p => p["address"]),
                ("POOLING", p => p["pool_mode"]), ("STATE", p => p["state"]))]);
        }

        if (status.As(ViewJson.Default.HealthRow).Quorum == false)
        {
            lines.Add(status["living_primary"] is { } evidence
                ? $"\nNo majority answers here, but {evidence}. Check this host's network."
                : "\nNo majority answers. This host may only be cut off, so look from another one "
                    + "first.\nIf the majority will not return, run \"pgraft recover\".");
        }

        if ((bool?)status["is_outside"] == true && status["site_change"] is null)
        {
            lines.Add("\nThis host's server is not among them: it was removed, or left behind by a "
                + "recovery. \"pgraft join\" with --replace brings it back.");
        }

        if (status["backups"] is { } backups)
        {
            lines.AddRange(
                ["", BackupReport.TextOf(backups), BackupReport.ProofOf(BackupState.Of(backups))]);
        }

        lines.AddRange(RunningBackup.LinesOf(status["running_backup"]));
        lines.AddRange(Fulfilled.LinesOf(status["file_differences"]));
        lines.AddRange(RunningOperations.LinesOf(status["operations"]));
        lines.AddRange(AsideReport.LinesOf(status["old_data"]));
        if (status["problems"] is JsonArray { Count: > 0 } problems)
        {
            lines.AddRange(["", .. problems.Select(problem => $"No answer from {problem}")]);
        }

        if ((string?)(status["unfinished"] ?? status["site_change"]) is { } unfinished)
        {
            lines.AddRange(["", unfinished]);
        }

        return string.Join('\n', lines);
    }

    private static string LagOf(JsonNode member) =>
        (long?)member["lag_bytes"] is { } bytes ? TextTable.Size(bytes)
        : (string?)member["role"] is "standby" or "replica" ? "unknown"
        : "";
}

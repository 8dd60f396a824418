// pgraft config and restart. The leader carries out a restart, so the restart continues if the
// program ends.
// Threading: one thread. Failure: CommandException with the server's message.
using System.Text.Json;
using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed class Config(ClusterAccess cluster, Output output)
{
    // This is a little longer than the leader waits for one step of a restart.
    private static readonly TimeSpan StepLimit = TimeSpan.FromMinutes(11);

    // The leader holds the switchover for two minutes. Warming and --wait share this part of them.
    private static readonly TimeSpan HeldLimit = TimeSpan.FromSeconds(65);

    /// <summary>Takes NAME=VALUE in each word, or a single setting in the syntax of
    /// postgresql.conf.</summary>
    public static (string Name, string? Value)[] ParseChanges(string[] words)
    {
        string[] changes = words switch
        {
            [var name, "=", var value] => [$"{name}={value}"],
            [var name, var value] when !name.Contains('=') => [$"{name}={value}"],
            _ => words,
        };
        return [.. changes.Select(change => change.Split('=', 2) is [[_, ..] name, var value]
            ? (name.Trim(), Unquoted(name.EndsWith(' ') ? value.Trim() : value))
            : throw new CommandException(
                ExitCode.Usage, $"\"{change}\" is not NAME=VALUE",
                "Put a value with spaces in quotes, as in work_mem='64 MB'."))];
    }

    public ExitCode Change((string Name, string? Value)[] changes)
    {
        var rules = Rules.Of(changes);
        var settings = new OrderedDictionary<string, string?>();
        foreach (var (name, value) in changes.Where(c => !Rules.Has(c.Name)))
        {
            settings[name.Trim().ToLowerInvariant()] = value;
        }

        using var session = settings.Count > 0
            ? cluster.OpenForOrderAsSuperuser("change the cluster's settings")
            : cluster.OpenForOrder();
        foreach (var (name, value) in settings.ToArray())
        {
            if (value is null && !session.IsTrue("$1 IN (SELECT name FROM pgraft.config)", name))
            {
                output.Step("Warning", $"{name} is not set for the cluster");
                settings.Remove(name);
            }
        }

        Apply(session, settings, rules);
        if (rules != Rules.None)
        {
            output.Step("Set", "the failover rules");
        }

        foreach (var (name, value) in settings)
        {
            output.Step(value is null ? "Unset" : "Set", name);
            WarnOfWitnesses(session, name);
        }

        return Show(session);
    }

    public ExitCode Show()
    {
        using var session = cluster.Open();
        return Show(session);
    }

    public ExitCode Restart(
        bool isPendingOnly, bool isConfirmed, TimeSpan wait, TimeSpan? warm = null)
    {
        using var turn = OperationTable.Restart.Begin(cluster.Server, output);
        output.Confirm("This restarts servers, with one switchover. Continue?", isConfirmed);
        BeginRestart(isPendingOnly);
        var restart = AwaitRestart(endsIfHeld: true);
        if (restart.State == "running")
        {
            TimeSpan[] limits = [warm ?? Warmth.LimitFor(wait), HeldLimit - wait];
            Warmth.Raise(cluster, null, limits.Min(), output);
            FreshLook.Take(cluster, null, FreshLook.UsualLimit, output);
            PlannedChange? change = null;
            Wait.Get(output, StepLimit, () =>
            {
                using var session = cluster.OpenForOrder();
                change ??= PlannedChange.Begin(cluster, wait, output);
                return session.Value("pgraft.hold_restart(true, false)");
            });
            using (change)
            {
                restart = AwaitRestart(endsIfHeld: false);
            }
        }

        if (restart.State != "finished")
        {
            throw new CommandException(
                ExitCode.Unfinished, $"the restart has stopped: {restart.Reason}",
                "Correct that, and run \"pgraft restart --pending\".");
        }

        output.Result(
            JsonSerializer.SerializeToNode(restart, ViewJson.Default.RestartRow)!,
            "The restart has finished, and no setting is pending.");
        return ExitCode.Done;
    }

    // Sends all changes in one call, so that either all of them are made or none.
    private static void Apply(
        Session session, OrderedDictionary<string, string?> settings, Rules rules)
    {
        string schema = session.Schema;
        if (settings.Count == 0)
        {
            if (rules != Rules.None)
            {
                session.Value(
                    $"{schema}.pgraft_configure_failover({Rules.Parameters})", rules.Arguments);
            }
        }
        else if (session.IsTrue(
            "(SELECT extversion <> '1.2' FROM pg_extension WHERE extname = 'pgraft')"))
        {
            var json = new JsonObject(settings.Select(
                s => KeyValuePair.Create(s.Key, (JsonNode?)s.Value)));
            session.Value(
                $"{schema}.pgraft_change_config($5::jsonb, {Rules.Parameters})",
                [.. rules.Arguments, json.ToJsonString()]);
        }
        else if (session.IsTrue($"{schema}.pgraft_get_version() = '1.2'"))
        {
            throw new CommandException(
                ExitCode.Refused,
                "nothing was changed: the server runs release 1.2, which cannot test a value",
                "Finish the upgrade, or run this on a host that is upgraded and restarted.");
        }
        else if (settings.Count == 1 && rules == Rules.None)
        {
            var (name, value) = settings.GetAt(0);
            session.Value($"{schema}.pgraft_set_config($1, $2)", name, value);
        }
        else
        {
            throw new CommandException(
                ExitCode.Refused,
                "nothing was changed: the extension's version 1.2 takes only one value at a time",
                "Change them one by one, or run ALTER EXTENSION pgraft UPDATE after the upgrade.");
        }
    }

    // Removes quotes only if they enclose the whole value: a shell command may begin with one
    // quoted word and end with another.
    private static string Unquoted(string value) =>
        value is ['\'', .. var inner, '\''] && !inner.Replace("''", "").Contains('\'')
            ? inner.Replace("''", "'")
            : value;

    // Asks the leader to wait before the switchover, so that clients can be prepared for it. The
    // extension's version 1.2 and a leader of that release cannot wait, and get a plain restart.
    private void BeginRestart(bool isPendingOnly)
    {
        using var session = cluster.OpenForOrder();
        try
        {
            session.Value("pgraft.hold_restart($1::boolean, true)", isPendingOnly);
        }
        catch (CommandException e) when (e.SqlState
            is PostgresErrorCodes.UndefinedFunction or PostgresErrorCodes.InvalidParameterValue)
        {
            session.Value($"{session.Schema}.pgraft_begin_restart($1::boolean)", isPendingOnly);
        }
    }

    // Returns the row of pgraft.restart once the restart has ended, or optionally waits for the
    // program.
    private RestartRow AwaitRestart(bool endsIfHeld)
    {
        RestartRow? restart = null;
        Wait.For(output, StepLimit, () =>
        {
            try
            {
                using var session = cluster.Open();
                restart = session.ReadRestart();
                bool isHeld = endsIfHeld && restart.ReasonCode == RestartCodes.Held;
                return restart.State == "running" && !isHeld ? restart.Reason ?? "" : null;
            }
            catch (CommandException e)
            {
                // The server that was asked is restarted too, so this is expected.
                return e.Message;
            }
        });
        return restart!;
    }

    // "pgraft restart" restarts only servers, so the user has to restart the witnesses.
    private void WarnOfWitnesses(Session session, string setting)
    {
        if (!WitnessSettings.NeedsRestart(setting))
        {
            return;
        }

        foreach (var row in session.ReadMembers().Where(member => member.Role == "witness"))
        {
            output.Step(
                "Warning", $"node {row.NodeId} is a witness: restart it yourself for this");
        }
    }

    private ExitCode Show(Session session)
    {
        var settings = session.Rows("SELECT * FROM pgraft.config");
        var states = ServerStates.Read(session, "pgraft.config_status");
        var servers = states.Rows;
        var rules = Rules.Read(session);
        output.Result(
            new JsonObject { ["settings"] = settings, ["servers"] = servers, ["rules"] = rules },
            $"{Rules.TextOf(rules)}\n\n"
            + (settings.Count == 0 ? "Nothing is set for the cluster." : TextTable.Of(
                settings, ("NAME", s => s["name"]), ("VALUE", s => s["value"])))
            + "\n\n" + TextTable.Of(
                servers, ("NODE", s => s["node_id"]), ("STATE", s => s["state"]),
                ("NOTE", s => s["problem"] ?? s["pending_restart"]))
            + (states.Has("restart pending") ? "\n\nNext: pgraft restart --pending" : ""));
        return states.Code;
    }
}

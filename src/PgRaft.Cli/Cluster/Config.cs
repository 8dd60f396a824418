// pgraft config and restart. The leader carries a restart out, so it continues without the program.
// Threading: one thread. Failure: CommandException with the server's words.
using System.Text.Json.Nodes;
using PgRaft.Cli.Witness;

namespace PgRaft.Cli.Cluster;

internal sealed class Config(ClusterAccess cluster, Output output)
{
    // A little longer than the leader waits for one step.
    private static readonly TimeSpan StepLimit = TimeSpan.FromMinutes(11);

    /// <summary>NAME=VALUE for each word; or one of them as postgresql.conf would have it.
    /// </summary>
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
        var settings = changes.Where(c => !Rules.Has(c.Name)).ToArray();
        using var session = cluster.OpenForOrder();
        if (settings.Length > 0 && !session.IsTrue("current_setting('is_superuser')::boolean"))
        {
            throw new CommandException(
                ExitCode.Refused, "only a superuser may change the cluster's settings",
                "Run this on a host whose server is up and hears the leader, or set PGUSER.");
        }

        if (rules != Rules.None)
        {
            rules.Apply(session);
            output.Step("Set", "the rules of failover");
        }

        foreach (var (name, value) in settings)
        {
            if (value is null
                && !session.IsTrue("lower($1) IN (SELECT name FROM pgraft.config)", name))
            {
                output.Step("Warning", $"{name} is not set for the cluster");
                continue;
            }

            session.Value($"{session.Schema}.pgraft_set_config($1, $2)", name, value);
            output.Step(value is null ? "Unset" : "Set", name);
            WarnOfWitnesses(session, name.Trim().ToLowerInvariant());
        }

        return Show(session);
    }

    public ExitCode Show()
    {
        using var session = cluster.Open();
        return Show(session);
    }

    public ExitCode Restart(bool isPendingOnly, bool isConfirmed)
    {
        output.Confirm("This restarts servers, with one switchover. Go on?", isConfirmed);
        using (var session = cluster.OpenForOrder())
        {
            session.Value($"{session.Schema}.pgraft_begin_restart($1::boolean)", isPendingOnly);
        }

        JsonObject restart = [];
        Wait.For(output, StepLimit, () =>
        {
            try
            {
                using var session = cluster.Open();
                restart = session.Row("SELECT * FROM pgraft.restart");
                return (string?)restart["state"] == "running" ? $"{restart["reason"]}" : null;
            }
            catch (CommandException e)
            {
                // The server that was asked restarts too.
                return e.Message;
            }
        });
        if ((string?)restart["state"] != "finished")
        {
            throw new CommandException(
                ExitCode.Unfinished, $"the restart has stopped: {restart["reason"]}",
                "Correct that, and run \"pgraft restart --pending\".");
        }

        output.Result(restart, "The restart has finished, and no setting is pending.");
        return ExitCode.Done;
    }

    // A command may begin and end with a quoted word.
    private static string Unquoted(string value) =>
        value is ['\'', .. var inner, '\''] && !inner.Replace("''", "").Contains('\'')
            ? inner.Replace("''", "'")
            : value;

    // "pgraft restart" takes only servers.
    private void WarnOfWitnesses(Session session, string setting)
    {
        if (!WitnessSettings.NeedsRestart(setting))
        {
            return;
        }

        foreach (var row in session.Rows("SELECT * FROM pgraft.cluster WHERE role = 'witness'"))
        {
            output.Step(
                "Warning", $"node {row!["node_id"]} is a witness: restart it yourself for this");
        }
    }

    private ExitCode Show(Session session)
    {
        var settings = session.Rows("SELECT * FROM pgraft.config");
        var servers = session.Rows("SELECT * FROM pgraft.config_status ORDER BY node_id");
        var rules = Rules.Read(session);
        string?[] states = [.. servers.Select(s => (string?)s!["state"])];
        output.Result(
            new JsonObject { ["settings"] = settings, ["servers"] = servers, ["rules"] = rules },
            $"{Rules.TextOf(rules)}\n\n"
            + (settings.Count == 0 ? "Nothing is set for the cluster." : TextTable.Of(
                settings, ("NAME", s => s["name"]), ("VALUE", s => s["value"])))
            + "\n\n" + TextTable.Of(
                servers, ("NODE", s => s["node_id"]), ("STATE", s => s["state"]),
                ("NOTE", s => s["problem"] ?? s["pending_restart"]))
            + (states.Contains("restart pending") ? "\n\nNext: pgraft restart --pending" : ""));
        return states.Any(s => s is "drift" or "unknown") ? ExitCode.Degraded : ExitCode.Done;
    }
}

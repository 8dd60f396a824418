// pgraft hba: shows and changes the login rules of all servers. The server checks each change.
// Threading: one thread. Failure: CommandException with the server's message.
using System.Text;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed class Logins(ClusterAccess cluster, Output output)
{
    /// <summary>Builds one rule from the words of a command line. If one of several words contains
    /// a blank, the shell has removed its quotes, and it needs PostgreSQL's quotation marks
    /// instead.</summary>
    public static string RuleOf(string[] words) => words is [var whole] ? whole : string.Join(
        ' ',
        words.Select(word => word.Contains('"') || word.StartsWith('#') || !word.Contains(' ')
            ? word
            : word.Insert(word.IndexOf('=') + 1, "\"") + '"'));

    /// <summary>Returns a file's text, or that of standard input for "-". The text is read as UTF-8
    /// unless a byte order mark names another encoding. The server refuses a rule with a character
    /// that could not be decoded.</summary>
    public static string? ReadFile(string? path)
    {
        if (path is null)
        {
            return null;
        }

        using var reader = new StreamReader(
            path == "-" ? Console.OpenStandardInput() : File.OpenRead(path), Encoding.UTF8);
        string text = reader.ReadToEnd();
        return text.Contains('\0')
            ? throw new CommandException(
                ExitCode.Usage, $"\"{path}\" is not a text file in UTF-8", "Save it in UTF-8.")
            : text;
    }

    public ExitCode Show()
    {
        using var session = cluster.Open();
        RequireFunctions(session);
        return Show(session, []);
    }

    public ExitCode Add(string rule, int? before, bool isIdent) => Change(
        "pgraft_add_login_rule($1, $2::integer, $3::boolean)", [rule, before, isIdent],
        added: isIdent ? null : rule);

    public ExitCode Remove(string rule, bool isIdent) =>
        Change("pgraft_remove_login_rule($1, $2::boolean)", [rule, isIdent]);

    public ExitCode Load(string? hba, string? ident) =>
        Change("pgraft_load_login_rules($1, $2)", [hba, ident]);

    public ExitCode Unset() => Change("pgraft_unset_login_rules()", []);

    private static void RequireFunctions(Session session)
    {
        if (session.IsTrue("to_regclass('pgraft.login_rules') IS NULL"))
        {
            throw new CommandException(
                ExitCode.Refused, "login rules for the whole cluster need version 1.3",
                "Upgrade all servers, and run ALTER EXTENSION pgraft UPDATE in the database "
                    + "postgres. Until then, edit the files on each host.");
        }
    }

    private static string TextOf(IGrouping<string, RuleRow> file) => string.Join(
        '\n',
        file.Select(r => $"{r.Number,3}  {r.Rule}"
            + (r.Comment is { } comment ? $"  # {comment}" : "")).Prepend(file.Key));

    private ExitCode Change(string call, object?[] arguments, string? added = null)
    {
        using var session = cluster.OpenForOrder();
        RequireFunctions(session);
        if (!HostLogin.IsSuperuser(session))
        {
            throw new CommandException(
                ExitCode.Refused, "only a superuser may change the cluster's login rules",
                "Run this on a member's host whose server is up and hears the leader, or set "
                    + "PGUSER.");
        }

        bool hasChanged = session.IsTrue($"{session.Schema}.{call}", arguments);
        output.Step(hasChanged ? "Changed" : "Unchanged", "the cluster's login rules");
        return Show(session, new() { ["changed"] = hasChanged }, added);
    }

    // Returns the number of the rule that hides the added one.
    private int? WarnIfHidden(RuleRow[] rules, string added)
    {
        var hba = rules.Where(r => r.File == LoginRules.HbaName);
        if (LoginShadow.Find(hba.Select(r => r.Rule), added) is not var (hidden, by))
        {
            return null;
        }

        output.Step(
            "Warning",
            $"rule {hidden} has no effect, because rule {by} matches all its clients first. To "
                + $"move it ahead, add it again with --before {by}");
        return by;
    }

    private ExitCode Show(Session session, JsonObject result, string? added = null)
    {
        var rows = session.Rows("SELECT * FROM pgraft.login_rules ORDER BY file, number");
        var rules = rows.As(ViewJson.Default.RuleRowArray);
        var states = ServerStates.Read(session, "pgraft.login_rules_status");
        var servers = states.Rows;
        bool isShared = !states.Has("own files");
        (result["shared"], result["rules"], result["servers"]) = (isShared, rows, servers);
        if (added is not null)
        {
            result["hidden_by"] = WarnIfHidden(rules, added);
        }

        string footer = isShared
            ? TextTable.Of(
                servers, ("NODE", s => s["node_id"]), ("STATE", s => s["state"]),
                ("NOTE", s => s["problem"]))
            : "Each server goes by its own files; these are the rules of node "
                + $"{session.Value("current_setting('pgraft.node_id')")}.\n"
                + "The first change with \"pgraft hba\" makes them the rules of all servers.";
        output.Result(
            result,
            string.Join("\n\n", rules.GroupBy(r => r.File).Select(TextOf).Append(footer)));
        return states.Code;
    }
}

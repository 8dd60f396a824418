// pgraft hba: shows and changes the login rules of all servers. The server checks each change.
// Threading: one thread. Failure: CommandException with the server's message.
using System.Text;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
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

        if (Directory.Exists(path))
        {
            throw new CommandException(
                ExitCode.Failed, $"\"{path}\" is a directory", "Name a file.");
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

    public ExitCode Add(string rule, int? before, bool isIdent) =>
        Change("add", rule, isIdent ? rule : null, before);

    public ExitCode Remove(string rule, bool isIdent) =>
        Change("remove", rule, isIdent ? rule : null);

    public ExitCode Load(string? hba, string? ident) => Change("load", hba, ident);

    public ExitCode Unset() => Change("unset", null, null);

    // The methods are looked for, because a mistyped option has the real password too.
    public static bool MayHavePassword(string rules) =>
        rules.Contains("ldap", StringComparison.OrdinalIgnoreCase)
        || rules.Contains("radius", StringComparison.OrdinalIgnoreCase);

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

    private ExitCode Change(string action, string? hba, string? ident, int? before = null)
    {
        using var session = cluster.OpenForOrderAsSuperuser("change the cluster's login rules");
        RequireFunctions(session);
        bool hasChanged = Send(session, action, hba, ident, before);
        output.Step(hasChanged ? "Changed" : "Unchanged", "the cluster's login rules");
        string rules = action == "load" || (action == "add" && ident is null) ? $"{hba}" : "";
        foreach (string warning in LoginNames.WarningsOf(rules).Distinct())
        {
            output.Step("Warning", warning);
        }

        string? added = action == "add" && ident is null ? hba : null;
        return Show(session, new() { ["changed"] = hasChanged }, added);
    }

    // Logs can show the arguments of a statement, and of a function that is written in SQL. So a
    // password goes from a file straight into the function in C. A superuser's session is always on
    // this host. No backup has the server's temporary files, and a start removes those left over.
    private bool Send(Session session, string action, string? hba, string? ident, int? before)
    {
        bool Call(string expression, string? argument) => session.IsTrue(
            $"pgraft.change_login_rules($1::text, {expression}, $3::text, $4::integer)",
            action, argument, ident, before);

        if (hba is null || !MayHavePassword(hba))
        {
            return Call("$2::text", hba);
        }

        string name = $"base/pgsql_tmp/pgsql_tmp_rules{session.Value("pg_backend_pid()")}";
        string path = $"{cluster.Server.Data}/{name}";
        Disk.MakeDirectory(Libc.ParentOf(path));
        Files.WritePrivate(path, hba);
        try
        {
            return Call("convert_from(pg_read_binary_file($2::text), 'UTF8'::name)", name);
        }
        finally
        {
            Files.Delete(path);
        }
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

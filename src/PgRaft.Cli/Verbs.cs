// The verbs with their options and help, and what each of them runs.
// Threading: one thread. Failure: CommandException.
using System.CommandLine;
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Cli.Services;
using PgRaft.Cli.Steps;
using static PgRaft.Cli.Commands.LoginOptions;
using static PgRaft.Cli.Member.Options;

namespace PgRaft.Cli;

internal sealed partial class Verbs(Output output)
{
    private const string Completion = """
        _pgraft() {
            local IFS=$'\n' line=${COMP_LINE:0:COMP_POINT}
            line=${line#* }
            COMPREPLY=($(compgen -W "$("$1" "[suggest:${#line}]" "$line")" -- "$2"))
        }
        complete -o default -F _pgraft pgraft
        """;

    private readonly Dictionary<Command, string[]> _examples = [];

    public RootCommand CreateRoot()
    {
        var root = new RootCommand("Sets up and operates a highly available PostgreSQL.")
        {
            DataDirectory, Json,
        };
        foreach (var verb in
            (Command[])[.. SetupVerbs(), .. ViewVerbs(), .. OrderVerbs(), .. SettingsVerbs()])
        {
            root.Add(verb);
        }

        root.Add(LoginVerb());
        Array.ForEach(FileVerbs(), root.Add);
        root.Add(InventoryVerb());
        root.Add(RunVerb());
        Array.ForEach(BadDayVerbs(), root.Add);
        root.Add(UpgradeVerb());
        root.Add(AllowFollowVerb());
        root.Add(OldDataVerb());
        _examples[root] = ["init", "join 10.0.1.11 --token TOKEN", "status"];
        HelpWithExamples.Install(root, _examples);
        return root;
    }

    private static LocalServer Server(ParseResult given) =>
        ServerFinder.Find(given.GetValue(DataDirectory));

    private static LocalServer Member(ParseResult given) =>
        OwnService.Meant(given.GetValue(DataDirectory)) is { } service
            ? throw service.NoServer()
            : Server(given);

    private static CommandException NothingToCheck(string what) => new(
        ExitCode.Usage, $"{what} discards nothing, and has no --check", "Leave that option out.");

    private static TimeSpan WaitOf(ParseResult given) =>
        PlannedChange.ParseLimit(given.GetValue(ChangeWait));

    private ClusterAccess Cluster(ParseResult given) => new(Member(given), output);

    private ExitCode As(OperationKind kind, ParseResult given, Func<LocalServer, ExitCode> run)
    {
        var server = Member(given);
        using var turn = kind.Begin(server, output);
        return run(server);
    }

    private ExitCode Check(LocalServer server, bool forgetsDamage)
    {
        if (forgetsDamage)
        {
            KnownDamage.ForgetOn(server, output);
        }

        return new Views(new(server, output), output).Check(IncludeCheck.FindingOf(server));
    }

    private Command[] SetupVerbs() =>
    [
        Verb(
            "init", "Make this server the primary of a new cluster. Restarts it once.",
            [Name, .. OfMember, Allow, AllowTrust, AuthorityFile, NoRestart],
            g => Init.Run(SetupOptions.Of(g), Server(g), output),
            "init", "init --name shop --address 10.0.1.11 --zone A --allow 10.0.0.0/16"),
        Verb(
            "token", "Print the command with which another host joins.", [Ttl, List, Revoke],
            g => Token(g, new Tokens(Cluster(g), output)),
            "token --ttl 10m", "token --revoke 3fa9c1d2"),
        Verb(
            "join", "Copy the database to this host, and add it as a standby.",
            [
                Contact, TokenText, TokenFile, .. OfMember, Port, Replace, CloneWith, AsWitness,
                AsReplica, Delay, AsPooler, PoolMode, AuthorityFile, ByRewind, FromBackup,
                MetricsAt, CheckOnly,
            ],
            JoinCluster,
            "join 10.0.1.11 --token TOKEN", "join db1:5433 --token-file token.txt --zone B",
            "join 10.0.1.11 --token TOKEN --witness", "join 10.0.1.11 --token TOKEN --replica",
            "join 10.0.1.11 --token TOKEN --pooler --pool-mode transaction"),
        Verb(
            "adopt", "Take over a running server, the primary first. Restarts it once.",
            [
                AdoptedContact, TokenText, TokenFile, Name, .. OfMember, Allow, AllowTrust,
                AuthorityFile,
            ],
            g => Adopt.Run(
                SetupOptions.Of(g), Server(g), output,
                g.GetValue(AdoptedContact) is { } contact ? Endpoint.Parse(contact) : null,
                () => JoinToken.Read(g.GetValue(TokenText), g.GetValue(TokenFile))),
            "adopt", "adopt 10.0.1.11 --token TOKEN"),
        Verb(
            "witness", "Run the witness that \"join --witness\" has set up, until it is stopped.",
            [], g => new WitnessService(OwnService.Witness.Find(g.GetValue(DataDirectory))).Run(),
            "witness -D /var/lib/pgraft-witness"),
        Verb(
            "pooler", "Run the pooler that \"join --pooler\" has set up, until it is stopped.",
            [], g => PoolerService.Run(OwnService.Pooler.Find(g.GetValue(DataDirectory))),
            "pooler -D /var/lib/pgraft-pooler"),
        Verb(
            "reinit", "Copy the database to this standby again. Its old data is set aside.",
            [Yes, StallLimit, CloneWith, FromBackup, CheckOnly],
            g => Reinit.Run(SetupOptions.Of(g), Server(g), output),
            "reinit", "reinit --clone-command 'pgbackrest --stanza=db --pg1-path=%p restore'"),
        Verb(
            "undo", "Take back an unfinished init, join, adopt, reinit, restore or upgrade.", [],
            g => Undo.Run(SetupOptions.Of(g), Server(g), output), "undo"),
    ];

    private Command[] ViewVerbs() =>
    [
        Verb(
            "status", "Show whether writes work, and each server.", [Watch],
            g => OwnService.Meant(g.GetValue(DataDirectory)) == OwnService.Pooler
                ? PoolerStatus.Run(
                    OwnService.Pooler.Find(g.GetValue(DataDirectory)), g.GetValue(Watch), output)
                : new Status(Cluster(g), output).Run(g.GetValue(Watch)),
            "status --watch", "status --json"),
        Verb(
            "check", "List what is wrong on any server, with the remedy.", [ForgetDamage],
            g => Check(Member(g), g.GetValue(ForgetDamage)), "check"),
        Verb(
            "history", "List changes of the primary, of the rules and of maintenance.", [],
            g => new Views(Cluster(g), output).History(), "history"),
        ReportVerb(),
        Verb(
            "uri", "Print a connection string that finds the primary, for libpq or another driver.",
            [Database, Standby, ClientString.For, ClientString.Direct, ClientString.Whole],
            g => new ClientString(Cluster(g), output).Print(
                g.GetRequiredValue(Database), g.GetValue(Standby), g.GetValue(ClientString.For),
                g.GetValue(ClientString.Direct), g.GetValue(ClientString.Whole)),
            "uri shop", "uri shop --for jdbc", "uri shop --standby", "uri shop --session"),
        Verb(
            "completion", "Print the completion for bash.", [], _ => PrintCompletion(),
            "completion >/etc/bash_completion.d/pgraft"),
    ];

    private Command[] OrderVerbs() =>
    [
        Verb(
            "switchover", "Make another server the primary, without losing a commit.",
            [To, ChangeWait, WarmWait],
            g => As(OperationTable.Switchover, g, server =>
                new Orders(new(server, output), output).Switchover(
                    g.GetValue(To), WaitOf(g), Warmth.ParseLimit(g.GetValue(WarmWait)))),
            "switchover", "switchover --to db2 --wait 20s"),
        SiteVerb(),
        Verb(
            "before-stop", "Switch over if this server is the primary. systemd runs this.",
            [ChangeWait, BeforeStop.Install],
            g => g.GetValue(BeforeStop.Install)
                ? StopUnit.Install(Member(g), output)
                : new BeforeStop(Cluster(g), output).Run(WaitOf(g)),
            "before-stop", "before-stop --install"),
        Verb(
            "failover", "Replace the primary now, whatever its state.",
            [AcceptLoss, Yes, CheckOnly],
            g => new Orders(Cluster(g), output).Failover(g.GetValue(AcceptLoss), g.GetValue(Yes)),
            "failover"),
        Verb(
            "pause", "Suspend automatic failover for a time.", [PauseTime],
            g => new Orders(Cluster(g), output).Pause(
                Duration.Parse(string.Join(' ', g.GetRequiredValue(PauseTime)))),
            "pause 10m", "pause 2 hours"),
        Verb(
            "resume", "Resume automatic failover.", [],
            g => new Orders(Cluster(g), output).Resume(), "resume"),
        Verb(
            "remove", "Take a server out of the cluster. Its data stays.",
            [Node, Here, Yes, CheckOnly],
            Remove, "remove 3", "remove 10.0.1.13", "remove --here"),
    ];

    private Command[] SettingsVerbs() =>
    [
        Verb(
            "config", "Show or change settings of all servers.",
            [
                Verb(
                    "set", "Check settings, and apply them on all servers.", [Changes],
                    g => Settings(g).Change(Config.ParseChanges(g.GetRequiredValue(Changes))),
                    "config set work_mem=64MB max_connections=300",
                    "config set mode=strict standbys=auto failover_after=3s max_lag=64MB"),
                Verb(
                    "unset", "Let each server go by its postgresql.conf again.", [Names],
                    g => Settings(g).Change(
                        [.. g.GetRequiredValue(Names).Select(name => (name, (string?)null))]),
                    "config unset work_mem"),
                Verb(
                    "show", "Show them, and how far each server has them.", [],
                    g => Settings(g).Show(), "config show"),
            ],
            g => Settings(g).Show(), "config", "config set max_connections=300"),
        Verb(
            "restart", "Restart the servers one after another, with one switchover.",
            [Pending, ChangeWait, WarmWait, Yes],
            g => Settings(g).Restart(
                g.GetValue(Pending), g.GetValue(Yes), WaitOf(g),
                Warmth.ParseLimit(g.GetValue(WarmWait))),
            "restart --pending"),
    ];

    private Command LoginVerb() => Verb(
        "hba", "Show or change pg_hba.conf and pg_ident.conf of all servers.",
        [
            Verb(
                "add", "Check a rule, and add it on all servers.", [Rule, Before, Ident],
                g => LoginsOf(g).Add(
                    Logins.RuleOf(g.GetRequiredValue(Rule)), g.GetValue(Before), g.GetValue(Ident)),
                "hba add 'hostssl shop shop 10.0.0.0/16 scram-sha-256'",
                "hba add --before 1 'host all all 10.0.9.0/24 reject'",
                "hba add --ident 'jobs backup postgres'"),
            Verb(
                "remove", "Remove a rule, by its text or its number.", [Rule, Ident],
                g => LoginsOf(g).Remove(Logins.RuleOf(g.GetRequiredValue(Rule)), g.GetValue(Ident)),
                "hba remove 'host all all 10.0.9.0/24 reject'", "hba remove 3"),
            Verb(
                "load", "Replace the rules by those of files. Default: this server's files.",
                [HbaFile, IdentFile], LoadLogins,
                "hba load", "hba load pg_hba.conf --ident pg_ident.conf"),
            Verb(
                "unset", "Let each server go by its own files again, as they are now.", [],
                g => LoginsOf(g).Unset(), "hba unset"),
            Verb(
                "show", "Show the rules, and how far each server has them.", [],
                g => LoginsOf(g).Show(), "hba show"),
        ],
        g => LoginsOf(g).Show(), "hba", "hba add 'hostssl shop shop 10.0.0.0/16 scram-sha-256'");

    private Logins LoginsOf(ParseResult given) => new(Cluster(given), output);

    // The files are the caller's, so they are read before root becomes the server's user.
    private ExitCode LoadLogins(ParseResult given)
    {
        string? hba = Logins.ReadFile(given.GetValue(HbaFile));
        string? ident = Logins.ReadFile(given.GetValue(IdentFile));
        return LoginsOf(given).Load(hba, ident);
    }

    private Config Settings(ParseResult given) => new(Cluster(given), output);

    private ExitCode JoinCluster(ParseResult given)
    {
        var options = SetupOptions.Of(given);
        var contact = Endpoint.Parse(given.GetRequiredValue(Contact));
        var token = new Lazy<JoinToken>(
            () => JoinToken.Read(given.GetValue(TokenText), given.GetValue(TokenFile)));
        if (options.IsReplica && given.GetValue(AsWitness))
        {
            throw new CommandException(
                ExitCode.Usage, "a witness cannot be a read replica", "Give one of the two.");
        }

        string? directory = given.GetValue(DataDirectory);
        string? mode = given.GetValue(PoolMode) is { } m ? PoolerSettings.ParsePoolMode(m) : null;
        var metrics = given.GetValue(MetricsAt) is { } at ? PoolerStatus.ParseMetrics(at) : null;
        if (output.IsRehearsal && (given.GetValue(AsPooler) || given.GetValue(AsWitness)))
        {
            throw NothingToCheck("a new witness or pooler");
        }

        if (given.GetValue(AsPooler))
        {
            return options.IsReplica || given.GetValue(AsWitness)
                ? throw new CommandException(
                    ExitCode.Usage, "a pooler is neither a witness nor a read replica",
                    "Run one join for each.")
                : new PoolerSetup(options, OwnService.Pooler.Prepare(directory), output)
                {
                    Metrics = metrics,
                }.Join(contact, token.Value, mode);
        }

        if (metrics is not null)
        {
            throw new CommandException(
                ExitCode.Usage, "join takes --metrics only with --pooler",
                "A member has the setting pgraft.metrics_enabled.");
        }

        if ((mode ?? options.AuthorityFile) is not null)
        {
            throw new CommandException(
                ExitCode.Usage, "join takes --pool-mode and --ca-file only with --pooler",
                "A member gets the cluster's authority from the token.");
        }

        if (given.GetValue(AsWitness))
        {
            return new WitnessSetup(options, OwnService.Witness.Prepare(directory), output)
                .Join(contact, token.Value);
        }

        var server = output.IsRehearsal ? Server(given) : ServerFinder.FindOrCreate(
            directory, () => TokenLogin.Fetch(contact, token.Value).Major, output);
        return Join.Run(options, server, output, contact, () => token.Value);
    }

    private ExitCode Remove(ParseResult given)
    {
        string? directory = given.GetValue(DataDirectory);
        return (given.GetValue(Node), given.GetValue(Here)) switch
        {
            ({ } node, false) =>
                new Orders(Cluster(given), output).Remove(node, given.GetValue(Yes)),
            (null, true) => OwnService.Meant(directory) is not { } service
                ? Removal.Run(SetupOptions.Of(given), Server(given), output)
                : service == OwnService.Witness
                ? new WitnessSetup(SetupOptions.Of(given), service.Find(directory), output).Remove()
                : new PoolerSetup(SetupOptions.Of(given), service.Find(directory), output).Remove(),
            _ => throw new CommandException(
                ExitCode.Usage, "remove needs either NODE or --here",
                "\"pgraft status\" shows the node ids."),
        };
    }

    private static ExitCode Token(ParseResult given, Tokens tokens) =>
        given.GetValue(Revoke) is { } id ? tokens.Revoke(id)
        : given.GetValue(List) ? tokens.List()
        : tokens.Print(given.GetValue(Ttl) is { } time ? Duration.Parse(time) : Tokens.UsualTime);

    private ExitCode PrintCompletion()
    {
        output.Result(Completion, Completion);
        return ExitCode.Done;
    }

    private Command Verb(
        string name, string description, Symbol[] symbols, Func<ParseResult, ExitCode> run,
        params string[] examples)
    {
        var verb = new Command(name, description);
        symbols.OfType<Argument>().ToList().ForEach(verb.Add);
        symbols.OfType<Option>().ToList().ForEach(verb.Add);
        symbols.OfType<Command>().ToList().ForEach(verb.Add);
        if (!symbols.Contains(Yes))
        {
            // Every verb accepts --yes, even one that never asks, so that a script can always give
            // it.
            verb.Add(new Option<bool>(Yes.Name, [.. Yes.Aliases]) { Hidden = true });
        }

        verb.SetAction(given => (int)run(given));
        _examples[verb] = examples;
        return verb;
    }
}

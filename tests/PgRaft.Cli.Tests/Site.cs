// One server as its administrator has it: a data directory, the compiled program, pg_ctl and psql.
// Threading: one test. Failure: an assertion with all that was printed.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

internal sealed class Site(string root, ServerPlace place) : IAsyncDisposable
{
    public const int Killed = 137;

    /// <summary>The superuser's password, on a server that asks for one.</summary>
    public const string Password = "secret of the superuser";

    private static readonly Lazy<Task<string>> Cutter =
        new(() => PreloadedLibrary.CompileAsync("PgRaft.Cli.Tests/cut.c"));

    public static string Program => $"{TestRun.BinDirectory}/pgraft";

    public string Root => root;

    /// <summary>With a disk of its own, the host loses its power whenever a command is cut.
    /// </summary>
    public LoopDisk? Disk { get; init; }

    public string Data => $"{root}/data";

    /// <summary>The directory of postgresql.conf.</summary>
    public string Config { get; private set; } = $"{root}/data";

    public string Home => $"{Data}.pgraft";

    public int Port { get; } = place.NetworkNamespace is null ? Ports.Next() : 5432;

    public int RaftPort { get; } = Ports.Next();

    /// <summary>A host of its own needs no options.</summary>
    public string[] Init => place.NetworkNamespace is null
        ? ["init", "--address", place.Address, "--raft-port", $"{RaftPort}"]
        : ["init"];

    public string Pid => File.ReadLines($"{Data}/postmaster.pid").First();

    public string[] OldData => Directory.GetDirectories(root, "data.old.*");

    public string Address => place.Address;

    /// <summary>NAME=VALUE, for each run of the program.</summary>
    public string[] Variables { get; set; } = [];

    /// <summary>How long one run of the program may take.</summary>
    public TimeSpan Deadline { get; set; } = Command.Deadline;

    public string[] OnHost =>
        place.NetworkNamespace is { } name ? ["ip", "netns", "exec", name] : [];

    /// <param name="invitation">What init or token has printed.</param>
    public string[] Join(JsonNode invitation) =>
    [
        .. ((string)invitation["command"]!).Split(' ')[1..],
        .. place.NetworkNamespace is null
            ? (string[])["--port", $"{Port}", "--raft-port", $"{RaftPort}"]
            : [],
    ];

    /// <summary>A running server without pgraft, whose table has the given number.</summary>
    public async Task CreateDatabaseAsync(
        int? mark = 1, string settings = "", bool isLikeDebian = false, bool isNew = false)
    {
        await (isNew
            ? Command.RunPostgresAsync(
                "initdb", "-N", "-A", "trust", "-E", "UTF8", "--locale=C", "--wal-segsize=4", "-U",
                TestRun.SuperUser, Data)
            : DataTemplate.CopyToAsync(Data));
        File.AppendAllText(
            $"{Data}/postgresql.conf",
            $"port = {Port}\nunix_socket_directories = '@pgraft'\n"
                + $"shared_buffers = 16MB\n{settings}");
        if (isLikeDebian)
        {
            Config = $"{root}/etc";
            await Command.TryRunAsServerUserAsync("mkdir", "-p", $"{Config}/conf.d");
            foreach (string name in (string[])["postgresql.conf", "pg_hba.conf", "pg_ident.conf"])
            {
                File.Move($"{Data}/{name}", $"{Config}/{name}");
            }

            File.AppendAllText(
                $"{Config}/postgresql.conf",
                $"data_directory = '{Data}'\ninclude_dir = 'conf.d'\n");
        }

        await PgCtlAsync("start");
        if (mark is not null)
        {
            await SqlAsync($"CREATE TABLE t AS SELECT {mark} AS i");
        }
    }

    public Task<CommandResult> TryRunAsync(string[] arguments, params string[] environment) =>
        Command.TryRunAsync(
            Deadline, "env",
            [.. OnHost, "env", .. Variables, .. environment, Program, .. arguments, "-D", Config]);

    /// <summary>Returns all that it has printed.</summary>
    public async Task<string> ExpectAsync(int status, string text, params string[] arguments)
    {
        var result = await TryRunAsync(arguments);
        Assert.True(
            result.Status == status && result.Output.Contains(text),
            $"{arguments[0]}: not {status} with \"{text}\", but {result.Status}: {result.Output}");
        return result.Output;
    }

    public async Task<JsonNode> JsonAsync(params string[] arguments) =>
        JsonNode.Parse((await ExpectAsync(0, "", [.. arguments, "--json"])).Split('\n')[0])!;

    public Task<CommandResult> AwaitAsync(int status, string text, params string[] arguments) =>
        Poll.UntilAsync(
            $"{arguments[0]} ends with {status} and \"{text}\"", () => TryRunAsync(arguments),
            result => result.Status == status && result.Output.Contains(text),
            TimeSpan.FromSeconds(90));

    public Task AwaitHealthyAsync() => AwaitAsync(0, "healthy", "status");

    /// <summary>Runs a command that is killed once it has written a file (cut.c).</summary>
    public async Task CutAsync(string name, string[] arguments)
    {
        var result = await TryRunAsync(arguments, await CuttingAsync(name));
        Assert.True(result.Status == Killed, result.Output);
    }

    /// <summary>Kills it after each change, and runs it again; returns how often.</summary>
    public async Task<int> CutAtEachStepAsync(params string[] arguments) =>
        await RepeatAsync(arguments, await CuttingAsync(""));

    /// <summary>The same, and at each flush too.</summary>
    public async Task<int> CutAtEachFlushAsync(params string[] arguments) =>
        await RepeatAsync(arguments, [.. await CuttingAsync(""), $"CUT_FLUSHES={Home}/setup.json"]);

    private async Task<int> RepeatAsync(string[] arguments, string[] cutting)
    {
        await (Disk?.FlushAsync() ?? Task.CompletedTask);
        for (int cuts = 0; ; cuts++)
        {
            // After a boot, the cluster needs a moment before it takes a command.
            var result = await Poll.UntilAsync(
                $"after {cuts} cuts, {arguments[0]} continues",
                () => TryRunAsync(arguments, cutting),
                result => Disk is null || result.Status is 0 or Killed, TimeSpan.FromMinutes(3));
            if (result.Status != Killed)
            {
                Assert.True(result.Status == 0, $"after {cuts} cuts: {result.Output}");
                return cuts;
            }

            await (Disk is null ? Task.CompletedTask : LosePowerAsync(Disk));
        }
    }

    // The boot tries to start the server, as systemd would, whatever state its files are in.
    private async Task LosePowerAsync(LoopDisk disk)
    {
        var processes = ServerProcesses.ServersBelow(root);
        disk.ShutDown();
        ServerProcesses.KillBelow(root);
        await Poll.UntilAsync("they are gone", () => !processes.Any(ServerProcesses.Exists));
        await disk.RemountAsync();
        await Command.TryRunAsServerUserAsync(
            "env",
            [
                .. Variables, $"{NewMajor.ProgramsFor(Data)}/pg_ctl", "start", "-t", "10", "-D",
                Config, "-l", $"{root}/log",
            ]);
    }

    public async Task<string> SqlAsync(string sql) =>
        (await Command.RunAsync("env", Psql(sql))).Trim();

    public async Task<string> SqlInAsync(string database, string sql) =>
        (await Command.RunAsync("env", [.. Psql(sql), "-d", database])).Trim();

    /// <summary>The answer, or the error.</summary>
    public async Task<string> TrySqlAsync(string sql) =>
        (await Command.TryRunAsync("env", Psql(sql))).Output.Trim();

    /// <summary>In a session that a server without a permit admits.</summary>
    public async Task<string> ReadFencedAsync(string sql) => (await Command.RunAsync(
        "env", ["PGOPTIONS=-c default_transaction_read_only=on", .. Psql(sql)])).Trim();

    public Task PgCtlAsync(params string[] arguments) => Command.RunAsync(
        "env",
        [
            "STARTED_BY=hand", .. OnHost,
            .. TestRun.IsRoot ? (string[])["runuser", "-u", TestRun.ServerUser, "--"] : [],
            $"{NewMajor.ProgramsFor(Data)}/pg_ctl", "-s", "-D", Config, "-l", $"{root}/log",
            .. arguments,
        ]);

    public Task<string> EnvironmentAsync() => SqlAsync(
        "CREATE TEMP TABLE e (line text); COPY e FROM PROGRAM "
            + "'env | grep -E \"^(STARTED_BY|SSL_CERT|PATH)\"'; TABLE e");

    public Task CrashAsync() => PgCtlAsync("stop", "-m", "immediate");

    public string Configuration() => string.Concat(
        Directory.GetFiles(Config, "*.conf").Order().Select(File.ReadAllText));

    public async ValueTask DisposeAsync()
    {
        if (TestContext.Current.TestState?.Result == TestResult.Failed)
        {
            string ofCopy = $"{Data}.pgraft-partial/pgraft.backup/recovery.log";
            foreach (string log in
                ((string[])[$"{root}/log", $"{Home}/server.log", ofCopy]).Where(File.Exists))
            {
                TestContext.Current.TestOutputHelper?.WriteLine(
                    string.Join('\n', File.ReadLines(log).TakeLast(60).Prepend($"--- {log}")));
            }
        }

        await Command.TryRunPostgresAsync(
            TestRun.BinDirectory, "pg_ctl", "stop", "-m", "immediate", "-D", Data);
        ServerProcesses.KillBelow(root);
        Removal.Remove(root);
    }

    private string[] Psql(string sql) =>
    [
        $"PGPASSWORD={Password}",
        .. OnHost, $"{TestRun.BinDirectory}/psql", "-qAtX", "-h", "@pgraft", "-p", $"{Port}",
        "-U", TestRun.SuperUser, "-c", sql,
    ];

    public static async Task<string[]> CuttingAsync(string name) =>
    [
        $"LD_PRELOAD={await Cutter.Value}", $"CUT_AT={name}",
        $"CUT_SEEN={await TestRun.NewDirectoryAsync("seen")}",
    ];
}

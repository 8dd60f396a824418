// Makes test servers members or read replicas as users do, with "pgraft init" and "pgraft join".
// They get the program's layout: pgraft.conf, DIR.pgraft, secrets, TLS and the replication role.
//
// A test's own settings are in a file beside the data directory, which postgresql.conf includes.
// No copy has it, so each server has its own settings from its first start on. What the program
// has written to pgraft.conf is in TestServer.Settings afterwards, and a change goes to that file.
//
// Threading: one task a cluster. Failure: a command that fails throws with what it has printed.
using System.Globalization;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace PgRaft.Harness;

internal sealed partial class ProgramSetup
{
    private const string OwnSettings = "../test.conf";
    private const string Libraries = "shared_preload_libraries";
    private const string Zone = "pgraft.zone";

    // The exit code of a command that is to be run again.
    private const int Unfinished = 5;

    // A test server has these from the beginning; here they are the program's to write.
    private static readonly string[] Identity =
        ["pgraft.cluster_id", "pgraft.node_id", "pgraft.address", "pgraft.port"];

    private readonly TestServer _first;
    private readonly string[] _ofFirst;
    private readonly string _token;

    private ProgramSetup(TestServer first, string[] ofFirst, string token) =>
        (_first, _ofFirst, _token) = (first, ofFirst, token);

    /// <summary>The arguments with which a host joins through the first server.</summary>
    public string[] JoinArguments => ["join", AddressOf(_first), "--token", _token];

    /// <summary>Makes a server that has data and is down the primary of a new cluster.</summary>
    public static async Task<ProgramSetup> InitAsync(
        TestServer server, Action<TestServer>? configure, SmallDisk? walDisk)
    {
        string name = server.Settings["pgraft.cluster_id"].Trim('\'');
        var wanted = Configure(server, configure);
        await (walDisk?.TakeWalOfAsync(server) ?? Task.CompletedTask);
        await File.AppendAllTextAsync(
            Path.Combine(server.DataDirectory, "postgresql.conf"),
            $"\ninclude_if_exists '{OwnSettings}'\n");
        await File.AppendAllTextAsync(
            Path.Combine(server.DataDirectory, "pg_hba.conf"), ManagedCluster.RuleForTests);

        // The program takes no server that has settings of pgraft. They come with the restart.
        foreach (string own in wanted.Keys.Where(IsOfPgraft))
        {
            server.Settings.Remove(own);
        }

        await server.StartAsync();
        string[] init = ["init", "--name", name, "--no-restart", .. OptionsOf(server, wanted)];
        await RunAsync(server, Unfinished, init);
        TakeMemberSettings(server, wanted, []);
        await server.RestartAsync();
        string printed = await RunAsync(server, 0, [.. init, "--json"]);
        string token = (string)JsonNode.Parse(printed.Split('\n')[0])!["token"]!;
        return new ProgramSetup(server, [.. wanted.Keys], token);
    }

    /// <summary>Adds a server that has no data yet. It must have the next node id.</summary>
    /// <returns>Whether it needs a restart to be as the test wants it.</returns>
    public async Task<bool> JoinAsync(
        TestServer server, Action<TestServer>? configure, params string[] options)
    {
        int nodeId = server.NodeId;
        var wanted = Configure(server, configure);
        await server.WriteSettingsAsync();

        // Where the program has a new server write its log.
        await Command.RunPostgresAsync(
            "/bin/sh", "-e", "-c", "mkdir -p -m 700 \"$0\"; ln -s \"$1\" \"$0/server.log\"",
            server.MemberDirectory, server.LogFile);
        await RunAsync(
            server, 0,
            [
                .. JoinArguments, "--port", Number(server.Port), .. OptionsOf(server, wanted),
                .. options,
            ]);
        server.FindPostmaster();
        bool differs =
            TakeMemberSettings(server, wanted, _ofFirst) | await RestoreMainFileAsync(server);
        if (server.Settings["pgraft.node_id"].Trim('\'') != Number(nodeId))
        {
            throw new InvalidOperationException($"Node {nodeId} has joined with another id.");
        }

        return differs || !HasProgram(server);
    }

    /// <summary>Runs the program for a server, on its host and as its user.</summary>
    public static Task<CommandResult> TryRunAsync(TestServer server, params string[] arguments) =>
        TryRunAsync(
            server.Place, HasProgram(server) ? server.BinDirectory : TestRun.BinDirectory,
            [.. arguments, "-D", server.DataDirectory]);

    public static Task<CommandResult> TryRunAsync(
        ServerPlace place, string binDirectory, params string[] arguments) =>
        Command.TryRunAsServerUserInAsync(
            place, "env", [$"PGUSER={TestRun.SuperUser}", $"{binDirectory}/pgraft", .. arguments]);

    // That of a Preload has only pg_ctl.
    private static bool HasProgram(TestServer server) =>
        File.Exists($"{server.BinDirectory}/pgraft");

    private static async Task<string> RunAsync(TestServer server, int status, string[] arguments)
    {
        var result = await TryRunAsync(server, arguments);
        return result.Status == status ? result.Output : throw new InvalidOperationException(
            $"pgraft {arguments[0]} on node {server.NodeId} ended with {result.Status}: "
                + result.Output);
    }

    // Returns the settings that the test wants.
    private static Dictionary<string, string> Configure(
        TestServer server, Action<TestServer>? configure)
    {
        server.SettingsFile = OwnSettings;
        server.DirectoryBeside = Path.Combine(server.MemberDirectory, "raft");
        Array.ForEach([.. Identity, Libraries], name => server.Settings.Remove(name));

        // Without the errors of those who look for the primary.
        server.Settings["log_min_messages"] = "log";
        configure?.Invoke(server);
        return new(server.Settings);
    }

    private static string[] OptionsOf(TestServer server, Dictionary<string, string> wanted) =>
    [
        "--address", server.Place.Address, "--raft-port", Number(server.RaftPort),
        .. wanted.TryGetValue(Zone, out string? zone) ? (string[])["--zone", zone.Trim('\'')] : [],
    ];

    // A join also writes settings of the first server, which a test may have meant for that alone.
    // Returns whether the file is to be other than the program has left it.
    private static bool TakeMemberSettings(
        TestServer server, Dictionary<string, string> wanted, string[] ofFirst)
    {
        var written = Assignment().Matches(File.ReadAllText(server.MemberSettingsFile))
            .ToDictionary(line => line.Groups[1].Value, line => line.Groups[2].Value);
        bool differs = false;
        foreach (var (name, value) in wanted)
        {
            server.Settings[name] = value;
        }

        foreach (var (name, value) in written)
        {
            bool isPrograms = name is "listen_addresses"
                || (wanted.TryGetValue(name, out string? own)
                    ? own.Trim('\'') == value.Trim('\'')
                    : !ofFirst.Contains(name));
            differs |= !isPrograms;
            if (isPrograms)
            {
                server.Settings[name] = value;
            }

            server.MemberSettings.Add(name);
        }

        return differs;
    }

    // A join puts most of the first server's settings there. Returns whether it has put any.
    private async Task<bool> RestoreMainFileAsync(TestServer server)
    {
        string file = Path.Combine(server.DataDirectory, "postgresql.conf");
        string copied = File.ReadAllText(Path.Combine(_first.DataDirectory, "postgresql.conf"));
        bool differs = File.ReadAllText(file) != copied;
        await server.WriteFileAsync(file, copied);
        return differs;
    }

    private static bool IsOfPgraft(string setting) =>
        setting == Libraries || setting.StartsWith("pgraft.", StringComparison.Ordinal);

    private static string AddressOf(TestServer server) =>
        $"{server.Place.Address}:{Number(server.Port)}";

    private static string Number(int value) => value.ToString(CultureInfo.InvariantCulture);

    [GeneratedRegex(@"^([\w.]+) = ('.*')", RegexOptions.Multiline)]
    private static partial Regex Assignment();
}

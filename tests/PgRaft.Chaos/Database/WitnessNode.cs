// The witness of a chaos run: the compiled program, on a host of its own if there are any.
// Threading: one task. Failure: a command that fails throws.
using System.Globalization;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class WitnessNode(string directory, int nodeId, ServerPlace place) : IDisposable
{
    public ServerPlace Place => place;

    public int Port { get; } = Ports.Next();

    public int Pid { get; private set; }

    public string LogFile => $"{directory}/witness.log";

    private string Secret => $"{directory}/secret";

    public static async Task<WitnessNode> CreateAsync(int nodeId, ServerPlace place)
    {
        string directory = $"{await TestRun.NewDirectoryAsync("witness")}/w";
        Directory.CreateDirectory(directory);
        var witness = new WitnessNode(directory, nodeId, place);
        await File.WriteAllTextAsync(witness.Secret, Guid.NewGuid().ToString());
        File.SetUnixFileMode(witness.Secret, UnixFileMode.UserRead);
        await Command.GiveToServerUserAsync(directory);
        return witness;
    }

    /// <summary>It has no database by which it could prove that it is a member.</summary>
    public void ShareSecretWith(TestServer server) =>
        (server.Settings["pgraft.auth_enabled"], server.Settings["pgraft.cluster_secret_file"]) =
            ("on", $"'{Secret}'");

    public async Task JoinAsync(TestServer member)
    {
        string common = await member.ScalarAsync<string>("""
            SELECT string_agg(format('%s = %L', name, setting), E'\n') FROM pg_settings
            WHERE name ~ '^pgraft.(cluster_|auth_|election_|heartbeat_)'
            """);
        await File.WriteAllTextAsync(
            $"{directory}/witness.conf",
            $"{common}\npgraft.node_id = {nodeId}\npgraft.address = '{place.Address}'\n"
                + $"pgraft.port = {Port}\n");
        await StartAsync();
        await Poll.UntilAsync("the witness is added", () => member.ScalarAsync<bool>(
            "SELECT pgraft_add_node($1, $2, $3)", nodeId, place.Address, Port));
    }

    public async Task StartAsync()
    {
        string host = place.NetworkNamespace is { } name ? $"ip netns exec {name}" : "";
        Pid = int.Parse(
            await Command.RunAsync(
                "sh", "-c", $"{host} \"$0\" witness -D \"$1\" >>\"$2\" 2>&1 & echo $!",
                $"{TestRun.BinDirectory}/pgraft", directory, LogFile),
            CultureInfo.InvariantCulture);
    }

    public async Task EndAsync(string signal)
    {
        await Command.RunAsync("kill", signal, $"{Pid}");
        await Poll.UntilAsync("the witness ends", () => !Directory.Exists($"/proc/{Pid}/cwd/."));
    }

    public void Dispose() => ServerProcesses.KillBelow(Path.GetDirectoryName(directory)!);
}

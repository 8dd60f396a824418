// The repository of "pgraft backup" in a chaos run, in place of the plain archive. Its pgBackRest
// is a script that is slow, refuses or hangs whenever that archive would.
//
// Threading: one task. Failure: a command that fails throws with what it has printed.
using System.Text.Json.Nodes;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class BackupRepository(string root)
{
    private const string Script =
        """
        #!/bin/sh
        root=$(dirname "$0")
        while [ -e "$root/hung" ]; do sleep 0.5; done
        [ ! -e "$root/out" ] || exit 1
        [ ! -e "$root/slow" ] || sleep 1
        exec "$root/pgbackrest.real" "$@"

        """;

    private static readonly TimeSpan RestoreLimit = TimeSpan.FromMinutes(20);

    /// <summary>Its files of WAL. After a dash, their names have a checksum.</summary>
    public IEnumerable<string> WalFiles => Directory
        .EnumerateFiles($"{Place}/archive", "0*", SearchOption.AllDirectories)
        .Where(file => !file.EndsWith(".tmp", StringComparison.Ordinal)
            && Path.GetExtension(file) != ".pgraft");

    private string Place => $"{root}/repo";

    private string Tool => $"{root}/pgbackrest";

    private string[] Program =>
    [
        $"PATH={root}:{Environment.GetEnvironmentVariable("PATH")}", $"PGUSER={TestRun.SuperUser}",
        $"{TestRun.BinDirectory}/pgraft",
    ];

    /// <summary>A backup is then due whenever the primary looks, about once a minute.
    /// </summary>
    public async Task SetUpAsync(TestServer primary)
    {
        // The server's user may not be able to read the tree.
        File.Copy(
            ((string[])["", $"{TestRun.Top}/artifacts/tools"])
                .Select(tools => $"{tools}/usr/bin/pgbackrest").FirstOrDefault(File.Exists)
                ?? throw new InvalidOperationException(
                    "pgbackrest is missing: run build/test-tools.sh slow"),
            $"{Tool}.real");
        await File.WriteAllTextAsync(Tool, Script);
        File.SetUnixFileMode(Tool, File.GetUnixFileMode($"{Tool}.real"));
        await File.WriteAllTextAsync(
            $"{root}/rescue.conf",
            $"[global]\nrepo1-path={Place}\ncompress-type=lz4\nlog-level-file=off\n");
        await Poll.UntilAsync(
            "backups are set up",
            () => Command.TryRunAsServerUserInAsync(
                primary.Place, "env",
                [
                    .. Program, "backup", "setup", "--repo", Place, "--every", "10s", "-D",
                    primary.DataDirectory,
                ]),
            result => result.Status == 0, TimeSpan.FromMinutes(2));
    }

    public Task PushAsync(string file) => Command.TryRunAsServerUserAsync(
        Tool, $"--config={root}/rescue.conf", "--stanza=pgraft", "archive-push", file);

    /// <summary>Those of "pgraft backup list", the oldest first.</summary>
    public async Task<JsonArray> ListAsync()
    {
        var result = await Command.TryRunAsServerUserAsync(
            "env", [.. Program, "backup", "list", "--repo", Place, "--json"]);
        return result.Status == 0
            ? JsonNode.Parse(result.Output.Split('\n')[0])!["backups"]!.AsArray()
            : throw new InvalidOperationException(result.Output);
    }

    /// <summary>Fills a server by "pgraft restore --copy", and starts it where tests reach it.
    /// </summary>
    public async Task RestoreAsync(TestServer copy, params string[] options)
    {
        // It may take longer than a command of the harness may.
        string log = $"{copy.DataDirectory}.restore";
        await Command.TryRunAsServerUserAsync(
            "sh",
            [
                "-c", """(env "$@"; echo $? >"$0.new"; mv "$0.new" "$0.status") >"$0" 2>&1 &""",
                log, .. Program, "restore", "--copy", "--repo", Place, "-D", copy.DataDirectory,
                .. options,
            ]);
        await Poll.UntilAsync("the restore ends", () => File.Exists($"{log}.status"), RestoreLimit);
        if (File.ReadAllText($"{log}.status") != "0\n")
        {
            throw new InvalidOperationException(File.ReadAllText(log));
        }

        await Command.RunPostgresAsync("pg_ctl", "stop", "-D", copy.DataDirectory);
        await File.AppendAllTextAsync(
            $"{copy.DataDirectory}/pg_hba.conf", ManagedCluster.RuleForTests);
        copy.Settings["shared_preload_libraries"] = "''";
        await copy.StartAsync();
    }
}

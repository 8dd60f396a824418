// The end of the random year: random moments of it are restored. Each must have exactly the rows
// that clients had then, or be refused, and "pgraft backup list" must say beforehand which.
// Threading: one test. Failure: an assertion with the moment, and the rows that differ.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

/// <param name="host">A host without a server.</param>
/// <param name="repo">The options that name the repository.</param>
/// <param name="ledger">It knows when each row was written, and lost.</param>
/// <param name="tell">Receives the progress.</param>
internal sealed class Moments(Site host, string[] repo, Ledger ledger, Action<string> tell)
{
    public static bool Has(JsonNode range, DateTimeOffset time) =>
        (DateTimeOffset)range["from"]! <= time && time <= (DateTimeOffset)range["until"]!;

    public static async Task<string> ReadCopyAsync(Site host, string sql) =>
        (await Command.RunAsync(
            $"{TestRun.BinDirectory}/psql", "-qAtX", "-h", host.Data, "-p", "5432", "-U",
            TestRun.SuperUser, "-d", "postgres", "-c", sql)).Trim();

    public async Task RestoreAsync(int count, DateTimeOffset end, Random random)
    {
        // A restore may wait a minute for pgBackRest's asynchronous process (backup-speed.md).
        host.Deadline = TimeSpan.FromMinutes(2);
        tell(await host.ExpectAsync(0, "GENERATION", ["backup", "list", .. repo]));
        var listed = (await host.JsonAsync(["backup", "list", .. repo]))["restorable"]!.AsArray();
        Assert.Contains(listed, range => Has(range!, end));

        // Mistakes are most likely at the ends of a range, so every fifth moment is one.
        DateTimeOffset[] edges =
        [
            .. listed.SelectMany(range => (JsonNode[])[range!["from"]!, range["until"]!])
                .Select(time => (DateTimeOffset)time).Where(t => t > ledger.Began && t < end), end,
        ];
        int restored = 0;
        for (int i = 0; i < count; i++)
        {
            var time = i % 5 == 0
                ? edges[random.Next(edges.Length)]
                : ledger.Began + ((end - ledger.Began) * random.NextDouble());
            bool isListed = listed.Any(range => Has(range!, time));
            await RestoreAsync(time, isListed);
            restored += isListed ? 1 : 0;
        }

        tell($"{repo[1]}: {restored} moments are exact, and {count - restored} are refused");
    }

    private async Task RestoreAsync(DateTimeOffset time, bool isListed)
    {
        string printed = await host.ExpectAsync(
            isListed ? 0 : 3, "", ["restore", "--copy", .. repo, "--to", $"{time:O}"]);
        if (isListed)
        {
            var rows = (await ReadCopyAsync(host, "TABLE ledger")).Split('\n').ToHashSet();
            string[] differences = Ledger.Compare(ledger.At(time), rows);
            Assert.True(
                differences is [], $"{time:O}: {string.Join(", ", differences)}\n{printed}");
            await Command.TryRunAsServerUserAsync(
                $"{NewMajor.ProgramsFor(host.Data)}/pg_ctl", "stop", "-mi", "-D", host.Data);
            Directory.Delete(host.Data, recursive: true);
        }

        Assert.Empty(Directory.GetFileSystemEntries(host.Root, "data*"));
    }
}

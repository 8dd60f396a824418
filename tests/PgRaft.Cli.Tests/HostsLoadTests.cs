// The applications of tests/hosts/load.sh, which starts this test and tells it when to end. Each
// line of the file PGRAFT_DRIVERS has a driver, an order and a string. The numbers of commits are
// written beside that file.
namespace PgRaft.Cli.Tests;

public sealed class HostsLoadTests
{
    [Fact(Explicit = true)]
    public async Task No_driver_gets_an_error()
    {
        string file = Environment.GetEnvironmentVariable("PGRAFT_DRIVERS")!;

        string[] answers = await Task.WhenAll(File.ReadLines(file).Select(WriteAsync));

        Assert.All(answers, answer => Assert.Matches(@"^\S+: \d+$", answer));
        await File.WriteAllLinesAsync(
            $"{file}.counts", answers.Order(StringComparer.Ordinal),
            TestContext.Current.CancellationToken);
    }

    private static async Task<string> WriteAsync(string line)
    {
        string[] words = line.Split(' ', 3);
        await using var client = new Client(words[0], []);
        return $"{client.Driver}: {await client.AskAsync(words[1], words[2])}";
    }
}

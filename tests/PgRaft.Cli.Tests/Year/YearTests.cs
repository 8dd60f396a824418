// A year in an hour: random operations on one lived-in cluster, while an application writes. They
// overlap, are interrupted, and meet failures. After each round the cluster must become healthy by
// the status' advice alone, have one primary, and have the rows of the model.
//
// The seed decides the commands, hosts, interruptions and failures, but not their timing.
// Threading: one test. Failure: an assertion; the output has every command.
namespace PgRaft.Cli.Tests;

public sealed class YearTests : LivedInTest
{
    // To add a verb, add its command. N stands for the number of the round.
    private static readonly string[] OnAnyHost =
    [
        "switchover", "failover", "restart", "before-stop", "pause 10m", "rotate", "token",
        "config set work_mem=1N00kB", "config unset work_mem", "hba add local~dbN~all~reject",
        "backup", "backup list", "backup verify", "backup setup --keep 1Nd", "history", "uri",
    ];

    private static readonly string[] OnStandby =
        ["reinit", "remove --here", "move --address 127.0.1.N"];

    private static readonly string[] BadDays = ["restore", "recover"];

    private Random _random = null!;
    private Administrator _person = null!;
    private Ledger _ledger = null!;

    [Fact]
    [Trait("Category", "slow")]
    public Task A_few_random_operations_lose_nothing() => RunAsync(seed: 1, operations: 8);

    [Fact]
    [Trait("Category", "long")]
    public Task A_year_of_random_operations_loses_nothing() => RunAsync(
        Number("PGRAFT_YEAR_SEED") ?? Random.Shared.Next(),
        Number("PGRAFT_YEAR_OPERATIONS") ?? 300);

    private static int? Number(string variable) =>
        int.TryParse(Environment.GetEnvironmentVariable(variable), out int number) ? number : null;

    private static void Tell(string text) =>
        TestContext.Current.TestOutputHelper!.WriteLine($"{DateTime.UtcNow:HH:mm:ss} {text}");

    private async Task RunAsync(int seed, int operations)
    {
        Tell($"seed {seed}");
        var primary = await StartLivedInAsync(3);
        await primary.SqlAsync("CREATE TABLE ledger (i integer PRIMARY KEY) TABLESPACE space");
        await primary.ExpectAsync(0, "", "config", "set", "failover_after=5s");
        (_random, _person) = (new(seed), new(Sites, Tell));
        Owned.Push(_ledger = new(Sites, Pooler));
        var plan = new Queue<string>(Shuffled().Take(operations));
        for (int round = 1; ; round++)
        {
            primary = await _person.RepairAsync();
            await _ledger.AwaitCommitsAsync(1);
            bool?[] safe = await _ledger.CheckAsync(Sites);
            Array.ForEach([.. Sites.SelectMany(site => site.OldData)], Removal.Remove);
            Tell($"{operations - plan.Count} operations, {_ledger.Commits} commits: all is well");
            if (plan.Count == 0)
            {
                return;
            }

            (_person.PrefersUndo, _person.PrefersRewind) = (OneIn(2), OneIn(2));
            await (!BadDays.Contains(plan.Peek()) ? OperateAsync(plan, primary, round)
                : plan.Dequeue() == "restore" ? GoBackAsync(primary, safe, round)
                : LoseMajorityAsync(safe));
        }
    }

    // Each command has its turn before any has a second.
    private IEnumerable<string> Shuffled()
    {
        for (string[] all = [.. OnAnyHost, .. OnStandby, .. BadDays]; ;)
        {
            _random.Shuffle(all);
            foreach (string command in all)
            {
                yield return command;
            }
        }
    }

    private bool OneIn(int count) => _random.Next(count) == 0;

    private Site Any(Site[] sites) => sites[_random.Next(sites.Length)];

    private async Task OperateAsync(Queue<string> plan, Site primary, int round)
    {
        int cuts = OneIn(2) ? _random.Next(1, 9) : 0;
        List<Task<CommandResult>> commands = [];
        do
        {
            string text = plan.Dequeue();
            commands.Add(_person.RunAsync(
                Any(OnStandby.Contains(text) ? [.. Sites.Except([primary])] : Sites),
                [
                    .. text.Replace("N", $"{(round % 25) + 1}").Split(' ')
                        .Select(word => word.Replace('~', ' ')),
                ],
                cuts));
        }
        while (plan.TryPeek(out string? next) && !BadDays.Contains(next) && OneIn(2));

        var all = Task.WhenAll(commands);
        bool hasFailure = OneIn(3);
        await (hasFailure ? FailAsync(all) : all);
        if (await all is [var alone] && !hasFailure && cuts == 0)
        {
            Assert.True(alone.Status == 0, $"An undisturbed command has failed: {alone.Output}");
        }
    }

    private async Task FailAsync(Task commands)
    {
        var (site, isOfRepository) = (Any(Sites), OneIn(3));
        await Task.WhenAny(commands, _ledger.AwaitCommitsAsync(_random.Next(20)));
        if (isOfRepository)
        {
            Tell("the repository refuses");
            var mode = File.GetUnixFileMode(Repo);
            File.SetUnixFileMode(Repo, UnixFileMode.None);
            await Task.WhenAny(commands, _ledger.AwaitCommitsAsync(100));
            File.SetUnixFileMode(Repo, mode);
            return;
        }

        // The host is back after the failover. Without a majority there is none to wait for.
        await _person.ControlAsync(site, "stop", "-m", "immediate");
        await Task.WhenAny(_ledger.AwaitCommitsAsync(5), Task.Delay(TimeSpan.FromSeconds(10)));
        await _person.ControlAsync(site, "start", "-t", "20");
    }

    private async Task GoBackAsync(Site primary, bool?[] safe, int round)
    {
        await primary.SqlAsync($"SELECT pg_create_restore_point('round{round}')");
        int first = _ledger.Mark().Length;
        await _ledger.AwaitCommitsAsync(5);
        int[] later =
            [.. _ledger.Mark().Index().Skip(first).Where(r => r.Item == true).Select(r => r.Index)];
        await BeginAgainAsync(primary, ["restore", "--to-point", $"round{round}"]);
        _ledger.AcceptLoss(safe, later);
        await JoinOthersAsync(primary);
    }

    private async Task LoseMajorityAsync(bool?[] safe)
    {
        var survivor = Any(Sites);
        await Task.WhenAll(Sites.Except([survivor]).Select(site => site.CrashAsync()));
        await survivor.AwaitAsync(4, "run \"pgraft recover\"", "status");
        await BeginAgainAsync(survivor, ["recover"]);
        _ledger.AcceptLoss(safe, []);
        await JoinOthersAsync(survivor);
    }

    private async Task BeginAgainAsync(Site site, string[] command)
    {
        var result = await _person.RunAsync(site, command, cuts: _random.Next(3));
        result = result.Status == Site.Killed ? await _person.RunAsync(site, command) : result;
        Assert.True(result.Status == 0, result.Output);
    }

    // Both commands end by printing this.
    private async Task JoinOthersAsync(Site primary)
    {
        foreach (var site in Sites.Except([primary]))
        {
            await _person.JoinAsync(site);
        }
    }
}

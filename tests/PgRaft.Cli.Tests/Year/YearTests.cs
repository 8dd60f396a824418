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
        "check", "completion",
    ];

    private static readonly string[] OnStandby =
        ["reinit", "remove --here", "move --address 127.0.1.N"];

    // Each of these has a round of its own.
    private static readonly string[] Alone =
    [
        "restore", "recover", "backup end", "adopt", "run", "join --witness", "join --replica",
        "join --pooler", "restore --separate",
    ];

    // Each of these happens once, if a newer version of PostgreSQL is staged.
    private static readonly string[] Upgrades = ["upgrade --back", "upgrade --finish"];

    private Random _random = null!;
    private Administrator _person = null!;
    private Ledger _ledger = null!;

    // The options that add the bucket as a second repository, if there is one.
    private string[] _second = [];

    [Fact]
    [Trait("Category", "slow")]
    public Task A_few_random_operations_lose_nothing() =>
        RunAsync(seed: 7, operations: 8, moments: 3, bucket: null);

    [Fact]
    [Trait("Category", "long")]
    public async Task A_year_of_random_operations_loses_nothing()
    {
        var bucket = await TestBucket.StartAsync();
        Owned.Push(bucket);
        await RunAsync(
            Number("PGRAFT_YEAR_SEED") ?? Random.Shared.Next(),
            Number("PGRAFT_YEAR_OPERATIONS") ?? 300, Number("PGRAFT_YEAR_MOMENTS") ?? 50, bucket);
    }

    private static int? Number(string variable) =>
        int.TryParse(Environment.GetEnvironmentVariable(variable), out int number) ? number : null;

    private static void Tell(string text) =>
        TestContext.Current.TestOutputHelper!.WriteLine($"{DateTime.UtcNow:HH:mm:ss} {text}");

    private static bool MayOverlap(string text) => OnAnyHost.Concat(OnStandby).Contains(text);

    private async Task RunAsync(int seed, int operations, int moments, TestBucket? bucket)
    {
        Tell($"seed {seed}");
        HasNewMajor = NewMajor.IsStaged;
        var primary = await StartLivedInAsync(3);
        await primary.SqlAsync("CREATE TABLE ledger (i integer PRIMARY KEY) TABLESPACE space");
        await primary.ExpectAsync(0, "", "config", "set", "failover_after=5s");
        await Command.RunAsync($"{TestRun.Top}/build/pgbouncer.sh", Path.GetDirectoryName(Tool)!);
        (_random, _person) = (new(seed), new(Sites, Tell));
        if (HasNewMajor)
        {
            // A standby looks for the new programs in the PATH with which it was started.
            await _person.ControlAsync(Sites[0], "restart");
        }

        if (bucket is not null)
        {
            _second =
                ["--second-repo", "s3://backups/a", "--second-repo-options", bucket.WriteOptions()];
            await _person.CompleteAsync(primary, ["backup", "setup", .. _second]);
        }

        Owned.Push(_ledger = new(Sites, Pooler));
        var plan = new Queue<string>(Plan(operations));
        operations = plan.Count;
        for (int round = 1; ; round++)
        {
            primary = await _person.RepairAsync();
            var end = DateTimeOffset.UtcNow;
            await _ledger.AwaitCommitsAsync(2);
            await _ledger.CheckAsync(Sites);
            Array.ForEach([.. Sites.SelectMany(site => site.OldData)], Removal.Remove);
            Tell($"{operations - plan.Count} operations, {_ledger.Commits} commits: all is well");
            if (plan.Count == 0)
            {
                Tell($"verbs: {string.Join(' ', _person.Verbs.Distinct().Order())}");
                await RestoreMomentsAsync(primary, moments, end);
                return;
            }

            (_person.PrefersUndo, _person.PrefersRewind) = (OneIn(2), OneIn(2));
            await (MayOverlap(plan.Peek())
                ? OperateAsync(plan, primary, round)
                : OperateAloneAsync(plan.Dequeue(), primary));
        }
    }

    private string[] Plan(int operations)
    {
        if (Environment.GetEnvironmentVariable("PGRAFT_YEAR_PLAN") is { } given)
        {
            return given.Split(',');
        }

        string[] plan = [.. Shuffled().Take(operations)];
        if (NewMajor.IsStaged)
        {
            (plan[operations / 3], plan[operations * 2 / 3]) = (Upgrades[0], Upgrades[1]);
        }

        return plan;
    }

    // In each pass a rare operation has one turn, and an everyday command has three.
    private IEnumerable<string> Shuffled()
    {
        string[] everyday = [.. OnAnyHost, .. OnStandby];
        for (string[] all = [.. everyday, .. everyday, .. everyday, .. Alone]; ;)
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
        string first = plan.Peek();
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
        while (plan.TryPeek(out string? next) && MayOverlap(next) && OneIn(2));

        var all = Task.WhenAll(commands);
        bool hasFailure = OneIn(3);
        await (hasFailure ? FailAsync(all) : all);
        if (await all is [var alone] && !hasFailure && cuts == 0)
        {
            // The lived-in cluster has findings, such as its lagging slot.
            Assert.True(
                alone.Status == 0 || (first == "check" && alone.Status == (int)ExitCode.Degraded),
                $"An undisturbed command has failed: {alone.Output}");
        }
    }

    private Task OperateAloneAsync(string text, Site primary)
    {
        Tell(text);
        var day = new BadDays(Sites, _person, _ledger, _random);
        return text switch
        {
            "restore" => day.RestoreAsync(primary),
            "recover" => day.LoseMajorityAsync(),
            "upgrade --back" => day.UpgradeAndGoBackAsync(primary),
            "upgrade --finish" => day.UpgradeAsync(primary),
            "backup end" => EndAndResumeBackupsAsync(primary),
            "restore --separate" => RehearseAsync(),
            _ => ReceiveGuestAsync(text, primary),
        };
    }

    private async Task RestoreMomentsAsync(Site primary, int count, DateTimeOffset end)
    {
        // Without servers the repositories no longer change, so their lists stay true.
        await ArchiveAsync(primary);
        await Task.WhenAll(Sites.Select(site => site.CrashAsync()));
        var host = await NewHostAsync();
        string[][] repos = [["--repo", Repo], [.. _second.Select(w => w.Replace("second-", ""))]];
        foreach (string[] repo in repos.Where(each => each is not []))
        {
            await new Moments(host, repo, _ledger, Tell).RestoreAsync(count, end, _random);
        }
    }

    // The rehearsal deletes all rows, which no moment of production may show.
    private async Task RehearseAsync()
    {
        var host = await NewUnusedHostAsync();
        await _person.CompleteAsync(
            host, ["restore", "--separate", "--replace", "--repo", Repo, .. host.Init[1..]],
            _random.Next(3));
        await InsertAsync(host, 2);
        await host.SqlAsync("DELETE FROM ledger; SELECT pg_switch_wal()");
        await Owned.Pop().DisposeAsync();
    }

    private async Task EndAndResumeBackupsAsync(Site primary)
    {
        // Right after a recovery the last heartbeat is the old cluster's, which may still run.
        // The repository would then be refused for three minutes.
        await AwaitHeartbeatAsync(primary);
        await _person.CompleteAsync(Any(Sites), ["backup", "end"], _random.Next(3));
        await _person.CompleteAsync(
            Any(Sites), ["backup", "setup", "--repo", Repo, .. _second], _random.Next(3));
    }

    private async Task ReceiveGuestAsync(string text, Site primary)
    {
        var guests = new Guests(_person, _ledger, _random);
        var guest = await (text == "join --replica" ? NewUnusedHostAsync() : NewHostAsync());
        await (text switch
        {
            "adopt" => guests.AdoptAsync(primary, guest),
            "run" => guests.RunAsync(primary, guest),
            _ => guests.JoinAsync(primary, guest, text.Split(' ')[1]),
        });
        await Owned.Pop().DisposeAsync();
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
        await _ledger.AwaitCommitsAsync(5).WaitAsync(TimeSpan.FromSeconds(10))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _person.ControlAsync(site, "start", "-t", "20");
    }
}

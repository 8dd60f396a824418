// The comparison of a cluster with its file, against a model. ApplyTests has real servers.
using System.Text.Json.Nodes;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Services;
using PgRaft.Core.Failover;
using static PgRaft.Cli.Tests.ClusterModel;

namespace PgRaft.Cli.Tests;

public sealed class ClusterFileTests
{
    // The values of a file, and what the cluster may have while the file has none.
    private static readonly (string Name, string[] Given, string?[] Without)[] Choices =
    [
        ("mode", ["async", "strict", Wrong], ["sync"]),
        ("failover_after", ["5s", "9s", Wrong], ["1500ms"]),
        ("work_mem", ["8MB", "16 mb", Wrong], [null]),
        ("max_connections", ["300", "50", Wrong], [null, "110"]),
        ("shared_preload_libraries", ["auto_explain", Wrong], [null]),
        ("archive_command", ["cp %p '/a'", "true", Wrong], [null]),
        ("wrong_name", [Wrong], [null]),
    ];

    private readonly ClusterModel _cluster = new();

    [Fact]
    public void After_any_files_the_cluster_is_as_the_last_says_or_each_difference_is_named() =>
        Assert.All(Enumerable.Range(1, 200), seed =>
        {
            var (random, cluster) = (new Random(seed), new ClusterModel());
            cluster.Set(new SettingChange("jit", "off"));
            List<JsonObject> files = [];
            for (int time = 1; time <= 12; time++)
            {
                bool isRollback = time > 1 && random.Next(3) == 0;
                files.Add(isRollback ? files[random.Next(files.Count)] : RandomFile(random));
                var wanted = Wanted($"{files[^1]}", seed % 2 == 0 ? time : null);
                cluster.IsOneDown = random.Next(5) == 0;
                if (random.Next(3) == 0)
                {
                    cluster.StepsLeft = random.Next(8);
                    Assert.True(Record.Exception(() => Run(cluster, wanted))
                        is null or OperationCanceledException);
                    cluster.StepsLeft = int.MaxValue;
                    continue;
                }

                int changes = cluster.Changes;
                Assert.Equal(Run(cluster, wanted).Mended is [], changes == cluster.Changes);
                Judge(files[^1], cluster);
                var before = (cluster.Changes, cluster.Stored);
                Assert.Empty(Run(cluster, wanted).Mended);
                Assert.Equal(before, (cluster.Changes, cluster.Stored));
            }

            cluster.IsOneDown = false;
            var real = cluster.Read() with { Last = new(), Servers = [] };
            Assert.Empty(
                FileComparison.Of(Wanted($"{FileExport.Of(real, _ => { })}"), real).Differences!);
        });

    [Theory]
    [InlineData("8MB")]
    [InlineData(Wrong)]
    public void A_container_reports_a_change_by_hand_and_apply_takes_it_back(string other)
    {
        string file = $$$"""{"settings": {"mode": "strict", "work_mem": "{{{other}}}"}}""";
        Run(_cluster, Wanted(file, 1));
        _cluster.Set(new SettingChange("mode", "async"));
        Run(_cluster, Wanted(file, 1));
        Assert.Contains(Run(_cluster, Wanted(file, 1)).Left, d => d is { IsByHand: true });
        Assert.Equal("async", _cluster.Settings["mode"]);
        Run(_cluster, Wanted(file));
        Assert.Equal("strict", _cluster.Settings["mode"]);
    }

    [Fact]
    public void An_older_file_takes_nothing_back_but_the_same_one_continues()
    {
        const string Text = """{"settings": {"max_connections": 300}}""";
        Assert.Single(Run(_cluster, Wanted(Text, 5) with { WhyNoRestart = "no" }).Left);
        Assert.Contains("older file", Run(_cluster, Wanted("{}", 4)).Left[^1].Text);
        Assert.Equal(("300", 1), (_cluster.Settings["max_connections"], _cluster.Pending.Length));
        Assert.Empty(Run(_cluster, Wanted(Text, 4)).Left);
    }

    [Fact]
    public void A_silent_server_is_a_difference_until_it_has_confirmed_the_file()
    {
        var wanted = Wanted("""{"settings": {"jit": false}}""", 1);
        foreach (var (isDown, count) in ((bool, int)[])[(true, 1), (false, 0), (true, 0)])
        {
            _cluster.IsOneDown = isDown;
            Assert.Equal(count, Run(_cluster, wanted).Left.Length);
        }
    }

    [Theory]
    [InlineData("lock_timeout", "5min", "5 m", true)]
    [InlineData("lock_timeout", "0s", "0 sec", true)]
    [InlineData("lock_timeout", "0s", "soon", false)]
    [InlineData("lock_timeout", "5", "6", false)]
    [InlineData("work_mem", "5MB", "5min", false)]
    [InlineData("cluster_name", "5MB", "5m", false)]
    [InlineData("failover_after", "1.5s", "1500 ms", true)]
    public void Values_are_compared_as_the_server_reads_them(
        string name, string present, string given, bool isSame)
    {
        _cluster.Set(new SettingChange(name, present));
        var wanted = Wanted($$$"""{"settings": {"{{{name}}}": "{{{given}}}"}}""");
        Assert.Equal(isSame, FileComparison.Of(wanted, _cluster.Read()).Differences is []);
    }

    [Theory]
    [InlineData("{\r\n// why\r\n\"setings\": {}}", "line 3: the file has no key \"setings\"")]
    [InlineData("{\"backups\": {\n\"kep\": 1,\n\"repo\": \"/a\"}}", "line 2: \"backups\" has no")]
    [InlineData("{\"digest\": 1}", "has no key")]
    [InlineData("{\n\"login_rules\": \"a\"}", "line 2: \"login_rules\" must be a list")]
    [InlineData("{\"settings\": {\n\"a\": []}}", "line 2: \"a\" must be one text")]
    [InlineData("{\"settings\": {\"a\": \"\uFFFD\"}}", "not in UTF-8")]
    [InlineData("{\"members\": [null]}", "must be one text")]
    [InlineData("{\"settings\": {}\n\"backups\": {}}", "line 2")]
    [InlineData("{\"backups\": {}}", "needs \"repo\"")]
    [InlineData("null", "must be an object")]
    [InlineData("", "it is empty")]
    public void A_mistake_is_named_with_its_line(string text, string message) =>
        Assert.Contains(message, Assert.Throws<CommandException>(() => Wanted(text)).Message);

    [Theory]
    [InlineData("{\"settings\": {},\n\"settings\": {}}", "line 2: the file has \"settings\" twice")]
    [InlineData("{\"settings\": {\"jit\": 1, \"JIT\": 0}}", "\"JIT\" twice")]
    [InlineData("{\"login_rules\": []}", "is empty")]
    public void A_host_refuses_what_a_container_still_has_to_take(string text, string message)
    {
        Assert.NotNull(Wanted(text));
        var error = Assert.Throws<CommandException>(() => Wishes.Parse(text, "f", isStrict: true));
        Assert.Contains(message, error.Message);
    }

    [Fact]
    public void The_record_stays_readable_and_so_does_the_comment_of_release_1_3()
    {
        string golden = File.ReadAllText($"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/file");
        Assert.Equal(golden.TrimEnd(), Fulfilled.Parse(golden).ToRecord());

        _cluster.Set(new SettingChange("jit", "on"));
        _cluster.Stored = $$"""
            {"written_ms":5,"settings":"{{Wishes.DigestOf("(jit, off)")}}","names":["jit"]}
            """;
        Assert.True(Run(_cluster, Wanted("""{"settings": {"JIT": "off"}}""", 6)).Left[0].IsByHand);
        Assert.Equal("jit", Assert.Single(Run(_cluster, Wanted("{}", 7)).Mended).Name);
    }

    private static WantedState Wanted(string text, long? writtenMs = null) =>
        Wishes.Parse(text, "f").ToWanted(output: null) with { WrittenMs = writtenMs };

    private static Convergence Run(ClusterModel cluster, WantedState wanted)
    {
        var work = new Convergence(cluster, wanted);
        work.Run();
        return work;
    }

    private static JsonObject RandomFile(Random random)
    {
        string Any(params string[] values) => values[random.Next(values.Length)];

        return new()
        {
            ["settings"] = new JsonObject(Choices.Where(_ => random.Next(3) == 0)
                .Select(each => KeyValuePair.Create(each.Name, (JsonNode?)Any(each.Given)))),
            ["login_rules"] = random.Next(3) == 0
                ? null
                : new JsonArray($"host all all all {Any("md5", "reject", Wrong)}"),
            ["backups"] = random.Next(3) > 0 ? null : new JsonObject
            {
                ["repo"] = $"/{Any("a", "b", Wrong)}",
                ["keep"] = Any("7d", "30d", Wrong),
            },
        };
    }

    // Exactly the wrong parts of the file are named, and all others are in force.
    private static void Judge(JsonObject file, ClusterModel cluster)
    {
        List<string> wrong = [];
        void Expect(string name, JsonNode? given, string?[] expected, string? real)
        {
            wrong.AddRange($"{given}".Contains(Wrong) ? [name] : []);
            Assert.True(wrong.Contains(name) || expected.Contains(real), $"{name}={real}: {file}");
        }

        var settings = cluster.Settings;
        if (cluster.Plan is not null && settings.Remove("archive_command", out string? command)
            && BackupSetup.OwnPartOf(command) is [_, ..] own)
        {
            settings["archive_command"] = own;
        }

        foreach (var (name, _, without) in Choices)
        {
            var given = file["settings"]![name];
            string value = $"{given}".Replace(" mb", "MB").Replace("explain", "explain,pgraft");
            Expect(
                name, given, given is null ? without : [value], settings.GetValueOrDefault(name));
        }

        if (file["login_rules"] is { } rules)
        {
            Expect("login_rules", rules, [$"{rules[0]}"], cluster.Logins?.Single());
        }

        if (file["backups"] is { } backups)
        {
            Expect(
                "backups", backups, [$"{backups["repo"]} {backups["keep"]}"],
                $"{cluster.Plan?.Place.Name} {cluster.Plan?.KeepDays}d");
        }

        var named = Fulfilled.Parse(cluster.Stored).Differences!
            .Where(each => !(cluster.IsOneDown && each.Text.Contains("node 2")));
        Assert.Equal(wrong.Order(), named.Select(each => each.Name).Order());
        Assert.Equal(cluster.Plan is not null, cluster.Read().IsArchiving);
        Assert.Equal("off", settings["jit"]);
        Assert.Empty(cluster.Pending);
    }
}

// What "pgraft old-data" finds and deletes, on directories that only look like a server's.
using System.Diagnostics;
using System.Text.Json.Nodes;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Tests;

public sealed class OldDataTests : IDisposable
{
    private const string Time = ".old.20260301-140500";
    private const string Segment = "000000010000000000000001";
    private const ulong SystemId = 7000000000000000001;

    private readonly string _root = Directory.CreateTempSubdirectory("aside").FullName;

    public OldDataTests()
    {
        Make(Present);
        Enter("Done");
    }

    private static string Golden => $"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden";

    private string Present => $"{_root}/17/main";

    private LocalServer Server => new(Present, Present);

    public void Dispose() => Directory.Delete(_root, recursive: true);

    [Fact]
    public void Only_what_has_a_name_of_pgraft_for_this_server_is_found()
    {
        string[] own =
        [
            $"15/main{Time}", $"17/main{Time}", "17/main.pgraft/old.20260301-140500",
            "17/main.pgraft/verify", "17/main/pgraft.aside", $"17/main/pgraft{Time}",
            "17/main/pgsql_tmp.pgraft.partial.0123abcd", "18/main.old.18.20260301-140500",
        ];
        string[] others = ["17/main.old.mine", $"17/main2{Time}", "16/main", $"16/main{Time}"];
        Array.ForEach([.. own, .. others], name => Make($"{_root}/{name}"));
        File.CreateSymbolicLink($"{Present}.old.20260301-140501", $"{_root}/16/main");

        Assert.Equal(own, AsideData.On(Server).Select(old => old.Path[(_root.Length + 1)..]));
    }

    [Fact]
    public void Tablespaces_and_wal_are_deleted_unless_other_data_links_to_them()
    {
        string[] kept =
        [
            "one/PG_15_1/a", "one/notes", "one/pgraft.2.1/PG_17_1/a", "shared/PG_17_1/a",
            "older/PG_17_1/a", "wal/notes", $"wal/pgraft.2.1/{Segment}",
        ];
        string[] all = [.. kept, "one/PG_17_1/a", $"wal/{Segment}"];
        Array.ForEach(all, name => Write($"{_root}/{name}", new byte[1 << 20]));
        Link(Present, "wal/pgraft.2.1", "one/pgraft.2.1", "shared");
        Link(Make($"{Present}.old.20270101-000000"), "none", "older");
        Link(Make(Present + Time), "wal", "one", "shared", "older");
        Assert.Equal(2, AsideReport.Measure(Server)[0].Bytes >> 20);

        Delete(Present + Time);

        Assert.Equal(kept, all.Where(name => File.Exists($"{_root}/{name}")));
        Assert.Single(AsideData.On(Server));
    }

    [Theory]
    [InlineData(SystemId + 1, "base/1")]
    [InlineData(SystemId, $"pg_wal/archive_status/{Segment}.ready")]
    [InlineData(SystemId, $"pgraft.unarchived/{Segment}")]
    public void Another_database_or_unarchived_wal_is_deleted_only_by_name(ulong id, string file)
    {
        string old = Make(Present + Time, id);
        Write($"{old}/{file}", []);

        Delete();
        Assert.True(Directory.Exists(old));
        Delete(old);
        Assert.False(Directory.Exists(old));
    }

    [Fact]
    public void What_may_be_needed_stays()
    {
        string old = Make(Present + Time);
        Refused("may be the last copy");
        Refused("is not old data", Present);
        Refused("the server removes it", Make($"{Present}/pgraft.copy"));
        Enter("Copying");
        Refused("\"pgraft reinit\" has not finished", old);
        Enter("Done");
        using var user = Process.Start(new ProcessStartInfo("cat")
        {
            WorkingDirectory = old,
            RedirectStandardInput = true,
        })!;
        Refused("process uses it", old);
        user.Kill();
        Write($"{Server.Home}/pgbackrest/verify.lock", []);
        using var test = FileLock.TryTake($"{Server.Home}/pgbackrest/verify.lock");
        Refused("is being verified", Make($"{Server.Home}/verify"));
        Assert.Equal(3, AsideData.On(Server).Length);
    }

    [Fact]
    public void The_way_back_of_an_upgrade_is_listed_and_stays()
    {
        var journal = JsonNode.Parse(File.ReadAllText($"{Golden}/upgrade.json"))!;
        string old = Make($"{_root}/15/main");
        (journal["stage"], journal["upgrade"]!["task"]) = ("Done", "Upgrade");
        journal["upgrade"]!["old"]!["data"] = old;
        Write($"{Server.Home}/upgrade/setup.json", RawText.Encode($"{journal}"));

        Refused("pgraft upgrade --finish", old);
    }

    [Fact]
    public void A_stored_record_counts_only_in_its_generation()
    {
        string record = File.ReadAllText($"{Golden}/old-data");
        var member = new JsonObject { ["node_id"] = 2, ["address"] = "db2:5432" };

        var rows = new JsonArray([.. AsideReport.RowsOf(record, "1-09c4e2f07a55b3d1", member)]);

        Assert.Matches("replaced +2 +db2:5432 +2 +12 GB", AsideReport.LinesOf(rows)[1]);
        Assert.Empty(AsideReport.RowsOf(record, "2-09c4e2f07a55b3d1", member));
    }

    private static void Write(string path, byte[] content)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllBytes(path, content);
    }

    private static string Make(string data, ulong systemId = SystemId)
    {
        Write($"{data}/PG_VERSION", [.. "17\n"u8]);
        Write($"{data}/global/pg_control", BitConverter.GetBytes(systemId));
        Directory.CreateDirectory($"{data}/pg_tblspc");
        return data;
    }

    private void Link(string data, string wal, params string[] tablespaces)
    {
        File.CreateSymbolicLink($"{data}/pg_wal", $"{_root}/{wal}");
        foreach (var (oid, place) in tablespaces.Index())
        {
            File.CreateSymbolicLink($"{data}/pg_tblspc/{oid}", $"{_root}/{place}");
        }
    }

    private void Enter(string stage)
    {
        var journal = JsonNode.Parse(File.ReadAllText($"{Golden}/setup-1.3.json"))!;
        (journal["verb"], journal["stage"]) = ("reinit", stage);
        (journal["contact"], journal["member"]!["address"]) = (null, "127.0.0.1");
        journal["member"]!["port"] = Ports.Next();
        Write($"{Server.Home}/setup.json", RawText.Encode($"{journal}"));
    }

    private void Delete(params string[] paths) =>
        new OldDataCommand(Server, new Output(isJson: false).WithoutResults()).Delete(paths, true);

    private void Refused(string text, params string[] paths) =>
        Assert.Contains(text, Assert.Throws<CommandException>(() => Delete(paths)).Message);
}

// The addresses that a member keeps for the program pgraft.
using Microsoft.Extensions.Logging.Abstractions;

using PgRaft.Core.Failover;
using PgRaft.Server.Database;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class ServerListFileTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("pgraft").FullName;

    private string FilePath => Path.Combine(_directory, "servers");

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task A_silent_server_keeps_its_address_and_a_removed_one_goes()
    {
        File.WriteAllText(FilePath, "1 db1:5432\n2 db2:5432\n3 db3:5432\n");
        var list = new ServerListFile(_directory, NullLogger.Instance);

        list.Update(Of(Row(1, "::1:5433"), Row(2, null), Row(4, null)), 0);
        await list.Written;

        Assert.Equal("1 ::1:5433\n2 db2:5432\n", File.ReadAllText(FilePath));
        var first = list.Written;
        list.Update(Of(Row(1, null), Row(2, null), Row(4, null)), 1);
        Assert.Same(first, list.Written);
    }

    [Fact]
    public async Task A_write_that_fails_is_tried_again_after_a_minute()
    {
        var obstacle = Directory.CreateDirectory($"{FilePath}.tmp");
        var list = new ServerListFile(_directory, NullLogger.Instance);
        list.Update(Of(Row(1, "db1:5432")), 0);
        await list.Written;
        obstacle.Delete();

        foreach (int nowMs in (int[])[59_000, 60_000])
        {
            list.Update(Of(Row(1, "db1:5432")), nowMs);
            await list.Written;
            Assert.Equal(nowMs == 60_000, File.Exists(FilePath));
        }
    }

    [Fact]
    public async Task A_read_replica_is_remembered_with_the_port_that_it_would_have_as_a_member()
    {
        const string Golden = "1 db1:5432\nreplica 4 ::1:5433 7002\nreplica 5 db5:5432 0\n";
        var list = new ServerListFile(_directory, NullLogger.Instance);
        DatabaseRow[] replicas = [Row(4, "::1:5433") with { RaftPort = 7002 }, Row(5, "db5:5432")];

        list.Update(Of(Row(1, "db1:5432")) with { Replicas = replicas }, 0);
        await list.Written;

        Assert.Equal(Golden, File.ReadAllText(FilePath));
        var restarted = new ServerListFile(_directory, NullLogger.Instance);
        restarted.Open();
        Assert.Equal([new(4, "::1", 7002)], restarted.Replicas);
    }

    [Fact]
    public async Task A_new_generation_of_the_same_servers_is_written()
    {
        var list = new ServerListFile(_directory, NullLogger.Instance);
        foreach (string id in (string[])["0-0000000000000001", "1-09c4e2f07a55b3d1"])
        {
            list.Update(Of(Row(1, "db1:5432")) with { GenerationId = id }, 0);
            await list.Written;
            Assert.Equal($"1 db1:5432\ngeneration {id}\n", File.ReadAllText(FilePath));
        }
    }

    private static DatabaseAnswer Of(params DatabaseRow[] members) => new() { Members = members };

    private static DatabaseRow Row(int nodeId, string? address) =>
        new(nodeId, "standby", null, null, null, null, address, null);
}

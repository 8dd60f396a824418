// A standby's WAL ends in the beginning of a record that would continue in the next file.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class TornRecordTests : ServerTest
{
    private const int PageBytes = 8192;
    private const int PageHeaderBytes = 24;
    private const int FirstRecord = 40;

    [Fact]
    public async Task A_record_that_only_page_headers_push_into_the_next_file_is_cut_off()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[3]);
        await primary.ExecuteAsync("SELECT pg_switch_wal()");
        string name = await primary.ScalarAsync<string>(
            "SELECT pg_walfile_name(pg_logical_emit_message(true, 'test', 'test'))");
        await cluster.FollowedAsync(primary);
        await standby.StopAsync();
        AppendHeader(Path.Combine(standby.DataDirectory, "pg_wal", name));
        await cluster.Servers[2].ExecuteAsync("SELECT pgraft_switchover(2)");

        await standby.TryStartAsync();

        await standby.WaitForLogAsync("becomes a standby of node 2 .follow");
        await cluster.FollowedAsync(cluster.Servers[2]);
    }

    // Of a record that is a little shorter than the rest of the file.
    private static void AppendHeader(string path)
    {
        byte[] wal = File.ReadAllBytes(path);
        var (last, end) = (0, FirstRecord);
        while (BitConverter.ToInt32(wal, end) is > 0 and var length)
        {
            last = end;
            for (int passed = 0; passed < length; passed += 8)
            {
                end += 8;
                end += end % PageBytes == 0 ? PageHeaderBytes : 0;
            }
        }

        long fileLsn = BitConverter.ToInt64(wal, 8);
        BitConverter.GetBytes(wal.Length - end - 8).CopyTo(wal, end);
        BitConverter.GetBytes(fileLsn + last).CopyTo(wal, end + 8);
        File.WriteAllBytes(path, wal);
    }
}

// The file "servers" in data_dir: where the PostgreSQL of each member and read replica was last
// heard. The program pgraft asks those servers while this one is down, and before a recovery. The
// member looks for a recovery at the read replicas' addresses, also after a restart of all members.
// Threading: the member's loop, which does not wait for the write. Failure: logged once, and tried
// again after a minute.
using System.Globalization;
using System.Text;

using Microsoft.Extensions.Logging;

using PgRaft.Consensus;
using PgRaft.Consensus.Storage;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Logging;

namespace PgRaft.Server.Database;

internal sealed class ServerListFile(string directory, ILogger logger)
{
    /// <summary>Begins the line of a read replica, which release 1.2 ignores.</summary>
    public const string ReplicaMark = "replica ";

    /// <summary>Begins the line with the identity of those servers' generation.</summary>
    public const string GenerationMark = "generation ";

    private const int RetryMs = 60_000;

    private readonly RepeatedError _error = new(logger);
    private readonly string _path = Path.Combine(directory, "servers");
    private volatile MemberAddress[] _replicas = [];
    private DatabaseAnswer _written = new();
    private long _retryMs;

    /// <summary>The last write.</summary>
    public Task Written { get; private set; } = Task.CompletedTask;

    /// <summary>Where the read replicas would listen as members.</summary>
    public MemberAddress[] Replicas => _replicas;

    public void Open()
    {
        try
        {
            _replicas = [.. ReplicasIn(Read())];
        }
        catch (PgraftException e)
        {
            _error.Log(ErrorText.Of(e));
        }
    }

    /// <summary>Takes the leader's rows, if it has told any.</summary>
    public void Update(DatabaseAnswer answer, long nowMs)
    {
        if (Written.IsCompleted && nowMs >= _retryMs && answer.Members is [_, ..]
            && (HasNews(answer.Members, _written.Members ?? [])
                || answer.GenerationId != _written.GenerationId
                || HasNews(answer.Replicas ?? [], _written.Replicas ?? [])))
        {
            Written = WriteAsync(answer, nowMs);
        }
    }

    private static bool HasNews(DatabaseRow[] rows, DatabaseRow[] before)
    {
        bool hasNews = rows.Length != before.Length;
        for (int i = 0; i < rows.Length && !hasNews; i++)
        {
            hasNews = rows[i].NodeId != before[i].NodeId
                || (rows[i].Address is { } address
                    && (address, rows[i].RaftPort) != (before[i].Address, before[i].RaftPort));
        }

        return hasNews;
    }

    private static IEnumerable<MemberAddress> ReplicasIn(string text)
    {
        foreach (string line in text.Split('\n'))
        {
            if (line.StartsWith(ReplicaMark, StringComparison.Ordinal)
                && line.Split(' ') is [_, var id, var server, var raftPort]
                && server.LastIndexOf(':') is > 0 and var colon
                && int.TryParse(id, CultureInfo.InvariantCulture, out int nodeId)
                && ushort.TryParse(raftPort, CultureInfo.InvariantCulture, out ushort port)
                && port != 0)
            {
                yield return new MemberAddress(nodeId, server[..colon], port);
            }
        }
    }

    // A server that is not heard keeps its address.
    private static string LineOf(string start, DatabaseRow row, string end, string before)
    {
        string? line = row.Address is { } address
            ? start + address + end
            : before.Split('\n').FirstOrDefault(l => l.StartsWith(start, StringComparison.Ordinal));
        return line is null ? "" : $"{line}\n";
    }

    private string Read() => Encoding.UTF8.GetString(DurableFile.Read(_path) ?? []);

    private async Task WriteAsync(DatabaseAnswer answer, long nowMs)
    {
        await DedicatedThread.SwitchTo();
        try
        {
            string before = Read();
            string text = string.Concat(
                answer.Members!.Select(row => LineOf($"{row.NodeId} ", row, "", before)).Concat(
                    (answer.Replicas ?? []).Select(row => LineOf(
                        $"{ReplicaMark}{row.NodeId} ", row, $" {row.RaftPort}", before))));
            text += answer.GenerationId is { } id ? $"{GenerationMark}{id}\n" : "";
            if (text != before)
            {
                DurableFile.Write(_path, Encoding.UTF8.GetBytes(text));
            }

            (_written, _replicas) = (answer, [.. ReplicasIn(text)]);
            _error.End();
        }
        catch (PgraftException e)
        {
            _retryMs = nowMs + RetryMs;
            _error.Log(ErrorText.Of(e));
        }
    }
}

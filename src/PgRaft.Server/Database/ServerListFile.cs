// The file "servers" in data_dir: where each member's PostgreSQL was last heard. The program pgraft
// asks those servers while this one is down.
// Threading: the member's loop, which does not wait for the write. Failure: logged once, and tried
// again after a minute.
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
    private const int RetryMs = 60_000;

    private readonly RepeatedError _error = new(logger);
    private IReadOnlyList<DatabaseRow> _rows = [];
    private long _retryMs;

    /// <summary>The last write.</summary>
    public Task Written { get; private set; } = Task.CompletedTask;

    /// <summary>Takes the leader's rows; none = it has not told any.</summary>
    public void Update(IReadOnlyList<DatabaseRow> rows, long nowMs)
    {
        if (Written.IsCompleted && nowMs >= _retryMs && rows.Count > 0 && HasNews(rows))
        {
            Written = WriteAsync(rows, nowMs);
        }
    }

    private bool HasNews(IReadOnlyList<DatabaseRow> rows)
    {
        bool hasNews = rows.Count != _rows.Count;
        for (int i = 0; i < rows.Count && !hasNews; i++)
        {
            hasNews = rows[i].NodeId != _rows[i].NodeId
                || (rows[i].Address is { } address && address != _rows[i].Address);
        }

        return hasNews;
    }

    private async Task WriteAsync(IReadOnlyList<DatabaseRow> rows, long nowMs)
    {
        await DedicatedThread.SwitchTo();
        try
        {
            string path = Path.Combine(directory, "servers");
            string before = Encoding.UTF8.GetString(DurableFile.Read(path) ?? []);
            string text = string.Concat(rows.Select(row => LineOf(row, before)));
            if (text != before)
            {
                DurableFile.Write(path, Encoding.UTF8.GetBytes(text));
            }

            _rows = rows;
            _error.End();
        }
        catch (PgraftException e)
        {
            _retryMs = nowMs + RetryMs;
            _error.Log(ErrorText.Of(e));
        }
    }

    // A server that is not heard keeps its address.
    private static string LineOf(DatabaseRow row, string before)
    {
        string start = $"{row.NodeId} ";
        string? line = row.Address is { } address
            ? start + address
            : before.Split('\n').FirstOrDefault(l => l.StartsWith(start, StringComparison.Ordinal));
        return line is null ? "" : $"{line}\n";
    }
}

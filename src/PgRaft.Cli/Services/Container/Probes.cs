// The HTTP port of "pgraft run": /liveness and /readiness for whatever runs the container, and
// /volume for the containers that begin or leave. The worker's port cannot serve for these,
// because there is no worker before a join, or during a rewind or a copy.
// Threading: the thread pool; any thread sets what is answered. Failure: a request that is slow or
// malformed only ends its connection, and a host that gives no valid answer has said nothing.
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using static PgRaft.Cli.Services.HttpPort;

namespace PgRaft.Cli.Services;

internal sealed class Probes(int port)
{
    private volatile string? _whyNotReady = "it is starting";
    private volatile Statement? _statement;
    private volatile string[]? _voters;
    private volatile Standing _stopping;

    /// <summary>Why the container is not ready, or null if it is.</summary>
    public string? WhyNotReady
    {
        get => _whyNotReady;
        set => _whyNotReady = value;
    }

    /// <summary>What /volume answers, or null if the volume was not looked at yet.</summary>
    public Statement? Statement
    {
        get => _statement;
        set => _statement = value;
    }

    /// <summary>The hosts that vote, or null unless this is a primary with a majority.</summary>
    public string[]? Voters
    {
        get => _voters;
        set => _voters = value;
    }

    /// <summary>It is null until the container is told to stop.</summary>
    public Standing? Stopping
    {
        get => _stopping == Standing.Serving ? null : _stopping;
        set => _stopping = value ?? Standing.Serving;
    }

    /// <summary>Answers further paths, and returns null for one that it does not know.</summary>
    public Func<string, (string Status, string Body)?>? More { get; set; }

    /// <summary>It is asked for each statement, because an upgrade can begin between two turns.
    /// </summary>
    public Func<bool>? IsUpgrading { get; set; }

    /// <summary>Opens the port. A failure is only a warning, because a member can run without
    /// it.</summary>
    public void Listen(Output output)
    {
        try
        {
            Serve(TcpListener.Create(port), AnswerTo);
        }
        catch (SocketException e)
        {
            output.Step(
                "Warning", $"port {port} answers no probes: {e.Message}. Set PGRAFT_PROBE_PORT");
        }
    }

    /// <summary>Asks all hosts at the same time for their statements. This is one round
    /// (Decision.cs).</summary>
    public Statement[] Ask(IEnumerable<string> hosts) =>
        [.. Task.WhenAll(hosts.Select(AskAsync)).Result.OfType<Statement>()];

    private async Task<Statement?> AskAsync(string host)
    {
        using var limit = new CancellationTokenSource(Limit);
        using var client = new TcpClient();
        try
        {
            await client.ConnectAsync(host, port, limit.Token);
            var stream = client.GetStream();
            await stream.WriteAsync(
                Encoding.ASCII.GetBytes($"GET /volume HTTP/1.0{EndOfHead}"), limit.Token);
            string answer = await ReadAsync(stream, "}\n", limit.Token);
            return JsonSerializer.Deserialize(
                answer.Split(EndOfHead)[^1], WishJson.Default.Statement);
        }
        catch (Exception e) when (e
            is SocketException or IOException or OperationCanceledException or JsonException)
        {
            return null;
        }
    }

    private (string Status, string Body) AnswerTo(string? path) => path switch
    {
        "/liveness" => ("200 OK", "it runs"),
        "/readiness" => WhyNotReady is { } reason
            ? ("503 Service Unavailable", reason)
            : ("200 OK", "it is ready"),
        "/volume" when Statement is { } statement =>
            ("200 OK", JsonSerializer.Serialize(Completed(statement), WishJson.Default.Statement)),
        _ => More?.Invoke(path ?? "") ?? ("404 Not Found", "not found"),
    };

    private Statement Completed(Statement statement) => statement with
    {
        Standing = Stopping ?? (WhyNotReady is null ? Standing.Serving : Standing.Unready),
        Voters = Voters,
        IsUpgrading = IsUpgrading?.Invoke() == true,
    };
}

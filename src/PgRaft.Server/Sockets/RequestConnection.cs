// One client's connection: requests in order, one at a time. While a request runs the next frame is
// already awaited, which is how the client's going is noticed: it cancels the request.
// A client that shuts down its sending side counts as gone.
// Threading: one task. Failure: ends this connection only, and is reported once it matters.
using System.Net.Sockets;

using PgRaft.Core;
using PgRaft.Server.Protocol;
using PgRaft.Server.Requests;

namespace PgRaft.Server.Sockets;

internal sealed class RequestConnection(
    Socket socket,
    SocketPoller poller,
    RequestDispatcher dispatcher,
    ConnectionTroubles troubles,
    CancellationToken stopping)
{
    // More take long to copy.
    private const int MostQuickBytes = 64 * 1024;
    private const int MostInARow = 64;

    /// <summary>Serves until the client goes, sends what is no frame, or the server stops. Never
    /// throws.</summary>
    /// <param name="abort">Cancelled when even an answer on its way has had its time.</param>
    public async Task RunAsync(CancellationToken abort)
    {
        try
        {
            using var owned = socket;
            using var stream = new RequestStream(socket, poller);
            using var limit = new RequestLimit(stopping);
            using var reader = new FrameReader(stream, dispatcher.Budget, limit.Gone);
            using var response = new ResponseBuilder(dispatcher.Budget);
            await ServeAsync(stream, reader, response, limit, abort).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            troubles.Report(e);
        }
    }

    private async Task ServeAsync(
        RequestStream stream,
        FrameReader reader,
        ResponseBuilder response,
        RequestLimit limit,
        CancellationToken abort)
    {
        int inARow = 0;
        InterimWriter interim = frame => stream.WriteAsync(frame, abort);
        var next = reader.ReadAsync(stopping);
        try
        {
            while (await next.ConfigureAwait(false) is { } body)
            {
                // Nobody but the loop waits for it: of two that wait for one task, one is handed to
                // another thread.
                next = reader.ReadAsync(stopping);

                // This may be the thread that serves all clients (SocketPoller), and a client may
                // send without an end.
                if (!IsQuick(body.Span) || ++inARow % MostInARow == 0)
                {
                    await Task.Yield();
                }

                var answer = await dispatcher
                    .ExecuteAsync(body, response, interim, limit.Begin()).ConfigureAwait(false);
                limit.End();
                await stream.WriteAsync(answer, abort).ConfigureAwait(false);

                // A client may be silent for hours now.
                response.Begin(0);
                reader.Release();
                inARow = next.IsCompleted ? inARow : 0;
            }
        }
        catch (PgraftException e)
        {
            // The memory budget was spent before a large frame was in: that much can be answered.
            response.Begin(reader.PartialRequestId);
            response.Error(e);
            await stream.WriteAsync(response.Finish(), abort).ConfigureAwait(false);
        }
        finally
        {
            // Ends a read that is pending, which must not outlive the buffers it reads into.
            await stream.DisposeAsync().ConfigureAwait(false);
            await ((Task)next).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static bool IsQuick(ReadOnlySpan<byte> body) =>
        body.Length <= MostQuickBytes
        && RequestRoutes.Is(RequestHeader.Read(body).Code, RequestKind.Quick);
}

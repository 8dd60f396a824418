// Runs one request: bounds how many run at once, gives each its time, and turns whatever happens
// into an answer. Nothing that a request does gets past here.
// Threading: any number of requests at once. Failure: every exception becomes an error answer; an
// unexpected one is logged, and leaves a write's outcome unknown.
using System.Diagnostics;
using System.Globalization;
using System.Runtime.CompilerServices;

using Microsoft.Extensions.Logging;

using PgRaft.Core;
using PgRaft.Server.Logging;
using PgRaft.Server.Protocol;

namespace PgRaft.Server.Requests;

internal sealed class RequestDispatcher(
    Dictionary<RequestCode, RequestHandler> handlers,
    RequestCounters counters,
    RequestMeters meters,
    MemoryBudget budget,
    ILogger logger,
    CancellationToken stopping)
{
    public MemoryBudget Budget => budget;

    /// <summary>Answers a request of a client. The answer is in <paramref name="response"/>.
    /// </summary>
    /// <param name="body">A frame's body, at least as long as a header.</param>
    /// <param name="response">Receives the answer.</param>
    /// <param name="interim">Sends a frame ahead of the answer.</param>
    /// <param name="limit">Is given the request's time, and cancelled when nobody waits for the
    /// answer any more, or the node stops.</param>
    public ValueTask<ReadOnlyMemory<byte>> ExecuteAsync(
        ReadOnlyMemory<byte> body,
        ResponseBuilder response,
        InterimWriter interim,
        CancellationTokenSource limit) =>
        ExecuteAsync(body, response, null, interim, limit);

    /// <summary>Answers a request that another member passed on.</summary>
    public async ValueTask<ReadOnlyMemory<byte>> ExecuteForwardedAsync(
        int senderId, ReadOnlyMemory<byte> bytes, CancellationToken gone)
    {
        var request = ForwardedRequest.Read(bytes) with { SenderId = senderId };

        // Not disposed: the answer lives in the buffer. Forwardable requests have short ones, for
        // which nothing is reserved.
        var response = new ResponseBuilder(budget);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(gone, stopping);
        return await ExecuteAsync(request.Body, response, request, null, limit)
            .ConfigureAwait(false);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ReadOnlyMemory<byte>> ExecuteAsync(
        ReadOnlyMemory<byte> body,
        ResponseBuilder response,
        ForwardedRequest? forwarded,
        InterimWriter? interim,
        CancellationTokenSource limit)
    {
        long began = Stopwatch.GetTimestamp();
        var header = RequestHeader.Read(body.Span);
        response.Begin(header.RequestId);
        if (!counters.TryEnter())
        {
            meters.Refused(header.Code, isForwarded: forwarded is not null);
            response.Error(TooMany());
            return response.Finish();
        }

        limit.CancelAfter(header.TimeoutMs);
        var context = new RequestContext(
            header, body[Wire.HeaderBytes..], forwarded, limit, interim);
        var outcome = RequestOutcome.Ok;
        try
        {
            if (stopping.IsCancellationRequested)
            {
                throw Stopping();
            }

            CheckHeader(context);
            await RouteAsync(context, response).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            var error = ErrorFor(context, e);
            outcome = error.Code == StatusCode.OutcomeUnknown
                ? RequestOutcome.Unknown
                : RequestOutcome.Error;
            response.Error(error);
        }

        meters.Answered(context, outcome, began);
        counters.Leave();
        return response.Finish();
    }

    private static void CheckHeader(RequestContext context)
    {
        if (context.Header.Flags != 0)
        {
            throw Malformed("flags must be 0");
        }

        if (context.IsForwarded && !RequestRoutes.Is(context.Header.Code, RequestKind.Forwardable))
        {
            throw Malformed(Code(context, "cannot be forwarded"));
        }
    }

    private ValueTask RouteAsync(RequestContext context, ResponseBuilder response) =>
        handlers.TryGetValue(context.Header.Code, out var handler)
            ? handler(context, response)
            : throw Malformed(Code(context, "is unknown"));

    private PgraftException ErrorFor(RequestContext context, Exception exception)
    {
        bool ended = context.Token.IsCancellationRequested;
        return exception switch
        {
            PgraftException e when ended && !context.IsWrite => EndOfRead(context, e),
            PgraftException e => e,
            OperationCanceledException when ended => context.IsWrite
                ? Unknown(context, "The request was cancelled.")
                : EndOfRead(context, TimedOut(context)),
            _ => Unexpected(context, exception),
        };
    }

    // A read whose wait was cut short has changed nothing, whatever the layer below calls it.
    private PgraftException EndOfRead(RequestContext context, PgraftException error)
    {
        bool isWait = error.Code is StatusCode.NotDone or StatusCode.OutcomeUnknown
            or StatusCode.TimedOut or StatusCode.NoLeader;
        if (isWait && stopping.IsCancellationRequested)
        {
            return Stopping();
        }

        return error.Code is StatusCode.NotDone or StatusCode.OutcomeUnknown
            ? TimedOut(context)
            : error;
    }

    private PgraftException Unexpected(RequestContext context, Exception exception)
    {
        logger.RequestFailed(exception, (int)context.Header.Code);
        string what = $"{exception.GetType().Name}: {exception.Message}";
        return context.IsWrite
            ? Unknown(context, $"Internal error: {what}")
            : new PgraftException(StatusCode.Internal, "internal error", what);
    }

    private static PgraftException TimedOut(RequestContext context) => new(
        StatusCode.TimedOut,
        string.Create(
            CultureInfo.InvariantCulture,
            $"the request did not end within {context.Header.TimeoutMs} ms"),
        "Nothing was changed.");

    private static PgraftException Unknown(RequestContext context, string detail) => new(
        StatusCode.OutcomeUnknown,
        string.Create(
            CultureInfo.InvariantCulture,
            $"request {(int)context.Header.Code} may or may not have taken effect"),
        detail,
        "Read the state to find out.");

    private static PgraftException Stopping() => new(
        StatusCode.Stopping, "the node is stopping", "Nothing was changed.");

    private static PgraftException TooMany() => new(
        StatusCode.Busy,
        "too many requests are running",
        "Nothing was changed.",
        "Try again when other requests have ended.");

    private static PgraftException Malformed(string detail) => new(
        StatusCode.BadArgument, "malformed request", detail);

    private static string Code(RequestContext context, string complaint) => string.Create(
        CultureInfo.InvariantCulture, $"request code {(int)context.Header.Code} {complaint}");
}

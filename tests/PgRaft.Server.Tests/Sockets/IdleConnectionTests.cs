// What a connection holds on to between two requests, which may be hours apart: nothing large, or a
// few idle clients would leave no memory for the requests of others.
using System.Buffers.Binary;
using System.Net.Sockets;

using Microsoft.Extensions.Logging.Abstractions;

using PgRaft.Server.Protocol;
using PgRaft.Server.Requests;
using PgRaft.Server.Sockets;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Sockets;

public class IdleConnectionTests
{
    [Fact]
    public async Task A_large_request_that_was_answered_takes_no_memory()
    {
        const int BodyBytes = 1024 * 1024;
        var token = TestContext.Current.CancellationToken;
        var budget = new MemoryBudget(4 * BodyBytes);

        // Refused at once: it is the frame that is large.
        var dispatcher = new RequestDispatcher(
            [], new RequestCounters(0),
            new RequestMeters(), budget, NullLogger.Instance, token);
        using var listener = new TcpListener(System.Net.IPAddress.Loopback, 0);
        listener.Start();
        using var client = new TcpClient();
        await client.ConnectAsync((System.Net.IPEndPoint)listener.LocalEndpoint, token);
        using var poller = new SocketPoller();
        var connection = new RequestConnection(
            await listener.AcceptSocketAsync(token), poller, dispatcher,
            new ConnectionTroubles(NullLogger.Instance), token);
        var serving = connection.RunAsync(token);

        byte[] frame = new byte[Wire.LengthBytes + BodyBytes];
        new RequestHeader(RequestCode.KvPut, 0, 7, 1000, 0).Write(
            frame, BodyBytes - Wire.HeaderBytes);
        await client.GetStream().WriteAsync(frame, token);
        byte[] length = new byte[Wire.LengthBytes];
        await client.GetStream().ReadExactlyAsync(length, token);
        await client.GetStream().ReadExactlyAsync(
            new byte[BinaryPrimitives.ReadUInt32LittleEndian(length)], token);

        await Eventually.TrueAsync(() => budget.UsedBytes == 0, "the memory is given back");
        Assert.False(serving.IsCompleted);
        client.Close();
        await serving;
    }
}

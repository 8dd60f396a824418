// What of a secret's file counts: the text, however it was saved. The answer of a member of
// release 1.3 is written out here.
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Consensus.Transport.Security;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class SavedSecretTests : IDisposable
{
    private const int NodeId = 2;
    private const string Plain = "two lines of a\nsecret that is long";
    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    public static TheoryData<string, byte[]> SavedInOtherWays()
    {
        byte[] lines = Encoding.ASCII.GetBytes(Plain.Replace("\n", "\r\n"));
        var big = new UnicodeEncoding(bigEndian: true, byteOrderMark: true);
        return new TheoryData<string, byte[]>
        {
            { "Windows", [.. lines, .. "\r\n"u8] },
            { "old Mac", Encoding.ASCII.GetBytes(Plain.Replace('\n', '\r') + "\r") },
            { "mark", [0xEF, 0xBB, 0xBF, .. lines] },
            { "blank lines", [.. Encoding.ASCII.GetBytes(Plain), .. "\n \n\t\n"u8] },
            { "UTF-16", [0xFF, 0xFE, .. Encoding.Unicode.GetBytes($"{Plain}\r\n\r\n")] },
            { "UTF-16 big-endian", [.. big.Preamble, .. big.GetBytes(Plain)] },
            { "UTF-16 without a mark", Encoding.Unicode.GetBytes($"{Plain}\n") },
        };
    }

    [Theory]
    [MemberData(nameof(SavedInOtherWays))]
    public async Task The_same_secret_saved_in_another_way_is_the_same(string way, byte[] saved)
    {
        Assert.NotEmpty(way);
        var plain = Load(Encoding.ASCII.GetBytes(Plain));
        var other = Load(saved);

        await ProveAsync(plain, other);
        await ProveAsync(other, plain);
    }

    [Fact]
    public async Task A_secret_of_random_bytes_is_all_of_them()
    {
        byte[] bytes = [0xFF, 0xFE, 0x00, 0xD8, 0x0D, 0x0A, .. Enumerable.Repeat((byte)200, 20)];
        var secret = Load(bytes);
        await ProveAsync(secret, Load(bytes));

        bytes[^1]++;
        await Assert.ThrowsAsync<PeerRefusedException>(() => ProveAsync(secret, Load(bytes)));
    }

    [Theory]
    [MemberData(nameof(SavedInOtherWays))]
    public async Task Members_of_release_1_3_are_asked_for_the_text(string way, byte[] saved)
    {
        Assert.NotEmpty(way);
        var secret = Load(saved);
        byte[] theirs = Encoding.ASCII.GetBytes(Plain);

        await TogetherAsync(
            (stream, token) => secret.ProveAsCallerAsync(stream, NodeId, token),
            (stream, token) => AnswerAsOldAsync(stream, theirs, token));
    }

    private static Task ProveAsync(ClusterSecret caller, ClusterSecret called) => TogetherAsync(
        (stream, token) => caller.ProveAsCallerAsync(stream, NodeId, token),
        (stream, token) => called.ProveAsCalledAsync(stream, NodeId, token));

    private static async Task TogetherAsync(
        Func<Stream, CancellationToken, Task> caller, Func<Stream, CancellationToken, Task> called)
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var near = new TcpClient();
        await near.ConnectAsync((IPEndPoint)listener.LocalEndpoint, TestCluster.Limit);
        using var far = await listener.AcceptTcpClientAsync(TestCluster.Limit);
        var answering = called(far.GetStream(), TestCluster.Limit);
        try
        {
            await caller(near.GetStream(), TestCluster.Limit);
        }
        catch
        {
            near.Close();
            await Record.ExceptionAsync(() => answering);
            throw;
        }

        await answering;
    }

    private static async Task AnswerAsOldAsync(
        Stream stream, byte[] secret, CancellationToken token)
    {
        byte[] first = new byte[40];
        await stream.ReadExactlyAsync(first, token);
        byte[] mark = HMACSHA256.HashData("pgraft compares text"u8, first.AsSpan(8, 24));
        Assert.Equal(mark[..8], first[32..]);
        byte[] own = RandomNumberGenerator.GetBytes(32);
        byte[] both = [.. first[8..], .. own];
        await stream.WriteAsync(
            (byte[])[.. own, .. OldProof(secret, "pgraft called", both)], token);
        byte[] proof = new byte[32];
        await stream.ReadExactlyAsync(proof, token);
        Assert.Equal(OldProof(secret, "pgraft caller", both), proof);
    }

    private static byte[] OldProof(byte[] secret, string word, byte[] challenges) =>
        HMACSHA256.HashData(
            secret, (byte[])[.. Encoding.ASCII.GetBytes(word), NodeId, 0, 0, 0, .. challenges]);

    private ClusterSecret Load(byte[] saved)
    {
        string path = _directory[$"secret-{Guid.NewGuid()}"];
        File.WriteAllBytes(path, saved);
        return ClusterSecret.Load(path);
    }
}

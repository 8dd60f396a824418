// A name server that does not answer costs a thread of its own, once, and none of the pool.
using System.Net;
using System.Net.Sockets;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using PgRaft.Harness;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class NameGuardTests
{
    private const string Name = "member.invalid";
    private static readonly TimeSpan Brief = TimeSpan.FromMilliseconds(50);

    [Fact]
    public async Task Calls_that_run_out_of_time_share_one_lookup()
    {
        using var answers = new ManualResetEventSlim();
        int lookups = 0;
        bool onPool = false;
        IPAddress[] Resolve(string name)
        {
            Assert.Equal(Name, name);
            Interlocked.Increment(ref lookups);
            onPool |= Thread.CurrentThread.IsThreadPoolThread;
            answers.Wait(TestCluster.Limit);
            return [IPAddress.Loopback];
        }

        await using var fake = await FakePeer.StartAsync((_, answer, _) =>
        {
            answer.Int64(7);
            return ValueTask.CompletedTask;
        });

        // The channels to one member share it.
        var lookup = new HostLookup(Name, Resolve);
        var ofAnotherChannel = lookup.FindAsync(TestCluster.Limit);
        await using var channel = FakePeer.Call(
            fake.Address with { Host = Name }, asNodeId: 1, lookup: lookup);
        for (int i = 0; i < 3; i++)
        {
            var failure = await Assert.ThrowsAsync<PeerUnavailableException>(
                () => channel.CallAsync(
                    MessageType.Report, new FrameWriter(), Brief, TestCluster.Limit));
            Assert.False(failure.RequestLeft);
        }

        // It waits for the lookup that is under way by the time it has returned.
        var call = channel.CallAsync(
            MessageType.Report, new FrameWriter(), TimeSpan.FromSeconds(10), TestCluster.Limit);
        answers.Set();

        Assert.Equal(7, new BodyReader(await call).Int64());
        await ofAnotherChannel;
        Assert.Equal(1, lookups);
        Assert.False(onPool);
    }

    // As votes do, which have little time each, and between which a lookup ends.
    [Fact]
    public async Task A_name_that_takes_longer_than_any_call_is_reached_in_the_end()
    {
        using var never = new ManualResetEventSlim();
        int begun = 0;
        int found = 0;
        IPAddress[] Resolve(string name)
        {
            Interlocked.Increment(ref begun);
            never.Wait(Brief * 3, TestCluster.Limit);
            Interlocked.Increment(ref found);
            return [IPAddress.Loopback];
        }

        await using var cluster = new TestCluster();
        await using var fake = await FakePeer.StartAsync((_, answer, _) =>
        {
            answer.Int64(7);
            return ValueTask.CompletedTask;
        });
        await using var channel = FakePeer.Call(
            fake.Address with { Host = Name }, asNodeId: 1, lookup: new HostLookup(Name, Resolve));
        long answered = 0;
        for (int calls = 1; answered == 0; calls++)
        {
            Assert.InRange(calls, 1, 20);
            try
            {
                answered = new BodyReader(await channel.CallAsync(
                    MessageType.Report, new FrameWriter(), Brief, TestCluster.Limit)).Int64();
            }
            catch (PeerUnavailableException)
            {
                await cluster.UntilAsync(
                    () => Volatile.Read(ref found) == Volatile.Read(ref begun), "the lookup");
            }
        }

        Assert.Equal(7, answered);
    }

    // A name may mean something else by then.
    [Fact]
    public async Task A_name_is_looked_up_again_once_it_has_been_found()
    {
        int lookups = 0;
        var lookup = new HostLookup(Name, _ => [IPAddress.Parse($"127.0.0.{++lookups}")]);

        Assert.Equal(
            "127.0.0.1", Assert.Single(await lookup.FindAsync(TestCluster.Limit)).ToString());
        Assert.Equal(
            "127.0.0.2", Assert.Single(await lookup.FindAsync(TestCluster.Limit)).ToString());
    }

    // An election must not wait for a name server that is gone.
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_name_is_known_when_the_name_server_has_failed(bool answers)
    {
        using var never = new ManualResetEventSlim();
        int lookups = 0;
        var lookup = new HostLookup(Name, _ =>
        {
            if (Interlocked.Increment(ref lookups) > 1)
            {
                never.Wait(answers ? TimeSpan.Zero : Timeout.InfiniteTimeSpan, TestCluster.Limit);
                throw new SocketException((int)SocketError.TryAgain);
            }

            return [IPAddress.Loopback];
        });
        await lookup.FindAsync(TestCluster.Limit);

        Assert.Equal([IPAddress.Loopback], await lookup.FindAsync(TestCluster.Limit));
        never.Set();
    }

    [Theory]
    [InlineData("127.0.1.1", true)]
    [InlineData("0.0.0.0", false)]
    public async Task A_name_that_only_this_machine_reaches_is_warned_of(
        string address, bool isWarnedOf)
    {
        await using var cluster = new TestCluster();
        await using var listener = new PeerListener(
            new Nobody(), cluster.Loggers.CreateLogger("raft"))
        {
            OwnId = 1,
            Lookup = new HostLookup(Name, _ => [IPAddress.Parse(address)]),
        };

        await listener.StartAsync(Name, Ports.Next(), TestCluster.Limit);

        Assert.Equal(isWarnedOf, cluster.Said(207).Any(l => l.Contains(address)));
    }

    [Fact]
    public async Task An_address_is_not_looked_up()
    {
        var lookup = new HostLookup(
            "127.0.0.9", _ => throw new InvalidOperationException("looked up"));

        Assert.Equal(
            "127.0.0.9", Assert.Single(await lookup.FindAsync(TestCluster.Limit)).ToString());
    }

    private sealed class Nobody : IPeerHandler
    {
        public Hello Greeting(Hello peer) => peer;

        public ValueTask HandleAsync(
            Hello peer, Frame request, FrameWriter answer, CancellationToken token) =>
            ValueTask.CompletedTask;
    }
}

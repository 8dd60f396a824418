// A member that moves, or is removed and added again, while a message to it is under way.
// Threading: one leader, its member is played, at two addresses. Failure: the deadline of a wait.
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using PgRaft.Core.Commands;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class ReplacedLinkTests
{
    [Fact]
    public async Task A_member_at_another_address_is_sent_everything_once()
    {
        await using var fixture = new LogFixture
        {
            ElectionTimeoutMs = 60_000,
            HeartbeatMs = 6_000,
        };
        var answers = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var before = new FakeFollower
        {
            Before = (_, token) => Task.Delay(Timeout.InfiniteTimeSpan, token),
        };
        await using var after = new FakeFollower
        {
            Before = (_, token) => answers.Task.WaitAsync(token),
        };
        await fixture.LeadAsync(1, await before.StartAsync(fixture));
        await TestCluster.UntilAsync(() => before.Count(MessageType.Append) == 1);

        // What is under way to the old address does not keep the new one waiting.
        var link = await after.StartAsync(fixture);
        fixture.Loop.Post(new MembersChanged(
            LogFixture.VotersOf(LogFixture.SelfId, after.NodeId), [link], JoiningId: 0));
        await TestCluster.UntilAsync(() => after.Count(MessageType.Append) == 1);

        // Nor does its end make room for another message to the new one.
        await before.DisposeAsync();
        answers.SetResult();
        await TestCluster.UntilAsync(() => after.In(1).MatchIndex == 1);
        Assert.NotNull(await fixture.ProposeAsync(1, CommandEncoder.KvPut("k"u8, "v"u8)));
        fixture.Loop.Post(new EntriesAppended());
        await TestCluster.UntilAsync(() => after.In(1).MatchIndex == 2);

        Assert.Equal(2, after.Count(MessageType.Append));
    }
}

// How a read replica finds the leader, and what it keeps of the members.
using System.Text;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Hosting;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class ReplicaLinkTests : IDisposable
{
    private static readonly string Golden = File.ReadAllText(
        Path.Combine(AppContext.BaseDirectory, "../../../golden/members_v1.txt"));

    private readonly string _directory = Directory.CreateTempSubdirectory("pgraft").FullName;
    private readonly List<string> _asked = [];

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task It_goes_to_the_leader_and_remembers_the_members_beyond_a_restart()
    {
        string members = ReplicaLink.TextOf(MemberSyntax.ParseList(Golden));
        await AskAsync(LinkTo(member => member.NodeId == 9
            ? """{"leader":"3=10.0.1.13:7003"}"""
            : $$$"""{"members":"{{{members}}}","answer":{}}"""));
        Assert.Equal(["seed", "10.0.1.13"], _asked);
        Assert.Equal(Golden, File.ReadAllText(Path.Combine(_directory, ReplicaLink.FileName)));

        _asked.Clear();
        var restarted = LinkTo(_ => "{}");
        for (int i = 0; i < 4; i++)
        {
            await Assert.ThrowsAsync<PgraftException>(() => AskAsync(restarted));
        }

        Assert.Equal(["db1", "2001:db8::2", "10.0.1.13", "seed"], _asked);
    }

    [Fact]
    public async Task One_that_was_not_added_is_told_how()
    {
        var link = LinkTo(_ => """{"members":"9=seed:7001"}""");

        var error = await Assert.ThrowsAsync<PgraftException>(() => AskAsync(link));

        Assert.Contains("pgraft_add_replica(", error.Hint, StringComparison.Ordinal);
        Assert.Null(link.State);
    }

    private static Task<DatabaseAnswer> AskAsync(ReplicaLink link) =>
        link.AskAsync(new DatabaseReport(), CancellationToken.None).AsTask();

    private ReplicaLink LinkTo(Func<MemberAddress, string> answer) => new(
        (member, _, _) =>
        {
            _asked.Add(member.Host);
            return new(Encoding.UTF8.GetBytes(answer(member)));
        },
        TestHost.Options(_directory).Node with { ReplicaOf = [new(9, "seed", 7001)] });
}

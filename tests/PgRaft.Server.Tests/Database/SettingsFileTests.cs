// When a member has its server compare its settings with the cluster's.
using System.Reflection;

using PgRaft.Core.Failover;
using PgRaft.Server.Database;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class SettingsFileTests
{
    [Theory]
    [InlineData(SettingsMarks.None, null, 0)]
    [InlineData(SettingsMarks.Lowering, null, 10)]
    [InlineData(SettingsMarks.None, "a problem", 2)]
    [InlineData(SettingsMarks.Stale, null, 100)]
    public async Task In_ten_seconds_they_are_compared_as_often_as_something_may_have_changed(
        SettingsMarks marks, string? problem, int comparisons)
    {
        var database = DispatchProxy.Create<IDatabase, CountingDatabase>();
        var counted = (CountingDatabase)database;
        var file = new SettingsFile(null!, database, null!);
        var state = new FailoverState
        {
            Epoch = 1,
            Phase = EpochPhase.Running,
            Primary = 1,
            History = null!,
            Quorums = [],
        };
        var server = new ServerState
        {
            SystemId = state.SystemId,
            Role = ServerRole.Standby,
            Settings = new(0, marks, Problem: problem),
        };

        for (; counted.NowMs < 10_000; counted.NowMs += 100)
        {
            await file.FollowAsync(state, server);
        }

        Assert.Equal(comparisons, counted.Orders);
    }

    public class CountingDatabase : DispatchProxy
    {
        public long NowMs { get; set; }

        public int Orders { get; private set; }

        protected override object Invoke(MethodInfo? targetMethod, object?[]? args)
        {
            if (targetMethod?.Name == "get_NowMs")
            {
                return NowMs;
            }

            Orders++;
            return Task.FromResult<ServerState>(null!);
        }
    }
}

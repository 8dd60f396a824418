// The log has the reason of each wait that lasts, once.
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Logging;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class StatusLogTests
{
    private static readonly DatabaseStatus Healthy = new(DatabaseState.Healthy, "all is well");
    private static readonly DatabaseStatus Waiting = new(DatabaseState.CommitsWait, "no standby");

    [Fact]
    public void A_wait_that_lasts_is_logged_once_and_so_is_its_end() => Assert.Equal(
        ["state of the database: commits wait: no standby", "the database is healthy again"],
        LinesOf(new(), Healthy, Waiting, Waiting, Waiting, Waiting, Healthy, Healthy, Healthy));

    [Fact]
    public void A_short_wait_is_not_logged() =>
        Assert.Empty(LinesOf(new(), Healthy, Waiting, Waiting, Healthy, Healthy, Healthy));

    [Fact]
    public void A_leader_that_does_not_tell_makes_nothing_healthy() =>
        Assert.Single(LinesOf(new(), Waiting, Waiting, Waiting, null, null, null));

    [Fact]
    public void While_nothing_is_written_a_server_adds_its_own_trouble() => Assert.Equal(
        ["state of the database: commits wait: no standby; this server: it is stuck"],
        LinesOf(new() { Unfit = "it is stuck" }, Waiting, Waiting, Waiting));

    // An answer each second.
    private static string[] LinesOf(DatabaseReport own, params DatabaseStatus?[] answers)
    {
        var recorder = new LogRecorder();
        using var factory = new SinkLoggerFactory(recorder, () => false, TimeProvider.System);
        var log = new StatusLog(factory.CreateLogger("server"));
        for (int i = 0; i < answers.Length; i++)
        {
            log.Write(answers[i], own, i * 1000);
        }

        return [.. recorder.Records.Select(r => r.Text)];
    }
}

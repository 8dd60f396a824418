// What "pgraft config" and "pgraft hba" make of a server that has not reported since a reload.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Tests;

public sealed class ServerStatesTests
{
    [Theory]
    [InlineData("unknown", true, 600, 0)]
    [InlineData("unknown", true, 0, 6)]
    [InlineData("unknown", false, 600, 6)]
    [InlineData("drift", true, 600, 6)]
    public void Only_the_report_of_a_server_that_is_up_is_waited_for(
        string first, bool isUp, int limitSeconds, int exitCode)
    {
        var answers = new Queue<string>([first, "in force"]);

        var states = ServerStates.Await(
            () => new(new JsonObject { ["node_id"] = 2, ["state"] = answers.Dequeue() }),
            _ => isUp, TimeSpan.FromSeconds(limitSeconds));

        Assert.Equal(exitCode, (int)states.Code);
    }
}

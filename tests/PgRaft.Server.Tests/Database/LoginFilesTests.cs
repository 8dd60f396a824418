// What a member does with the cluster's login rules when its server's parser complains of one.
using Microsoft.Extensions.Logging.Abstractions;

using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class LoginFilesTests : IDisposable
{
    private const string Rule = "hostssl all app all cert\n";

    private readonly string _directory = Directory.CreateTempSubdirectory().FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Theory]
    [InlineData(StatusCode.BadArgument, false, "is not valid on it: no TLS")]
    [InlineData(StatusCode.WrongState, true, "has no effect on it: no TLS")]
    public async Task A_rule_is_written_only_if_the_server_can_start_with_it(
        StatusCode complaint, bool isWritten, string problem)
    {
        var options = new DatabaseOptions(ConnInfo: "user=member")
        {
            HbaFile = $"{_directory}/hba",
            IdentFile = $"{_directory}/ident",
        };
        File.WriteAllText(
            options.HbaFile, "# BEGIN pgraft\nhost all member all md5\n# END pgraft\n");
        var database = new FakeServers()[1];
        database.LoginComplaint = new PgraftException(complaint, "2 no TLS");
        var node = new FakeNode(new());
        await node.StartAsync(TestContext.Current.CancellationToken);
        var files = new LoginFiles(node, database, _directory, options, NullLogger.Instance);
        var state = new FailoverState
        {
            Epoch = 1,
            Phase = EpochPhase.Running,
            Primary = 1,
            History = null!,
            Quorums = [],
            Logins = new(1, $"local all postgres peer\n{Rule}", ""),
        };

        files.Follow(state, new() { SystemId = state.SystemId, Role = ServerRole.Standby });
        await Eventually.TrueAsync(() => files.State.Revision == 1, "the rules have been tried");

        Assert.Equal(isWritten, File.ReadAllText(options.HbaFile).Contains(Rule));
        Assert.EndsWith($"\"{Rule.Trim()}\" {problem}", files.State.Problem);
    }
}

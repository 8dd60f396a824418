// What status and check say on a host whose server is busy with something else than serving.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class ActivityTests : ProgramTest
{
    // The rewind cannot move a directory that is closed for writing, and keeps trying.
    [Fact]
    public async Task An_unfinished_join_and_a_rewind_are_shown_on_their_host()
    {
        var (first, invitation) = await NewClusterAsync();
        await JoinAsync(invitation);
        var third = await NewSiteAsync();
        await third.CutAsync("setup.jsonCopying", third.Join(invitation));
        await third.ExpectAsync(4, "\"pgraft join\" has not finished on this host", "status");
        await third.ExpectAsync(0, "has joined", third.Join(invitation));
        await first.AwaitHealthyAsync();
        await Command.RunAsync("chmod", "u-w", $"{third.Data}/pg_serial");

        await third.SqlAsync("SELECT pg_promote(wait => false)");

        await third.AwaitAsync(6, "this server: it is being rewound: waiting to try", "status");
        await third.AwaitAsync(6, "not checked: it is being rewound", "check");
        await third.PgCtlAsync("stop");
        await third.AwaitAsync(6, "it has stopped during a rewind or a copy", "status");
        await Command.RunAsync("chmod", "u+w", $"{third.Data}/pg_serial");
        await third.PgCtlAsync("start", "--no-wait");
        await third.AwaitHealthyAsync();
        var status = await third.JsonAsync("status");
        Assert.Equal((null, null), (status["activity"], status["unfinished"]));
    }
}

// docker/entrypoint.sh as process 1 of namespaces, with stand-ins for the image's own scripts.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class ContainerTests : ProgramTest
{
    private const string State = "SELECT state FROM pgraft.database";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(120);

    private Site[] _sites = [];
    private string _shared = "";

    [Fact]
    public async Task Containers_form_a_cluster_in_which_the_first_is_rewound_and_replaced()
    {
        _sites = await NewHostsAsync();
        var namespaces = await Command.TryRunAsync("unshare", "-pf", "--mount-proc", "true");
        Assert.SkipWhen(namespaces.Status != 0, namespaces.Output);
        await WriteStandInsAsync();
        var (first, second) = (_sites[0], _sites[1]);
        Daemon[] containers = [.. _sites.Select(Start)];
        await AwaitHealthyAsync();
        await second.AwaitAsync(0, "is the primary", "switchover", "--to", "1");
        await AwaitHealthyAsync();
        await first.SqlAsync("CREATE TABLE t AS SELECT 7");

        await containers[0].KillAsync();
        await second.AwaitAsync(6, "takes writes; node 1: it has not reported", "status");
        var again = Start(first);
        await AwaitHealthyAsync();
        Assert.Contains("a standby (rewind)", File.ReadAllText($"{first.Root}/log"));

        await again.KillAsync();
        ServerProcesses.KillBelow(first.Root);
        Array.ForEach([first.Data, first.Home], Removal.Remove);
        await second.AwaitAsync(0, "is removed", "remove", "1");
        Start(first);
        await AwaitHealthyAsync();
        Assert.Equal("7", await first.SqlAsync("TABLE t"));
    }

    private async Task AwaitHealthyAsync()
    {
        foreach (var site in _sites.Concat(_sites))
        {
            await Poll.UntilAsync(
                $"the server at {site.Address} is process 1 of a healthy cluster",
                () => site.TrySqlAsync(
                    $"{State} WHERE starts_with(pg_read_file('postmaster.pid'), E'1\\n')"),
                state => state == "healthy", Patience);
        }
    }

    private Daemon Start(Site site)
    {
        var container = new Daemon(
            site,
            [
                "env", "-i", "-C", "/", $"PATH={_shared}:{TestRun.BinDirectory}:/usr/bin:/bin",
                $"PGDATA={site.Data}", $"PGRAFT_ADDRESS={site.Address}",
                $"PGRAFT_MEMBERS={string.Join(", ", _sites.Select(s => s.Address))}",
                $"PGRAFT_TOKEN_FILE={_shared}/token",
                "unshare", "--pid", "--kill-child", "--mount-proc",
                $"{TestRun.Top}/docker/entrypoint.sh", "postgres",
            ]);
        Owned.Push(container);
        return container;
    }

    private async Task WriteStandInsAsync()
    {
        _shared = await TestRun.NewDirectoryAsync("image");
        string user = TestRun.ServerUser;
        (string Name, string Text)[] scripts =
        [
            ("gosu", $"shift; exec setpriv --reuid {user} --regid {user} --init-groups "
                + "--pdeathsig keep \"$@\""),
            ("docker-entrypoint.sh", "exec gosu postgres \"$@\""),
            ("docker-ensure-initdb.sh", """
                gosu postgres initdb --no-sync -A trust >/dev/null
                echo "listen_addresses = '*'
                unix_socket_directories = '@pgraft'" >>"$PGDATA/postgresql.conf"
                """),
        ];
        foreach (var (name, text) in scripts)
        {
            File.WriteAllText($"{_shared}/{name}", $"#!/bin/sh\n{text}\n");
            File.SetUnixFileMode($"{_shared}/{name}", (UnixFileMode)0b111_101_101);
        }
    }
}

// The program's layout for test servers, without the cost of "pgraft init" and "pgraft join" for
// each cluster, which is several seconds of processor time.
//
// The real "pgraft init" runs once for each DataTemplate. A server gets what it has made: the data
// with its roles, pgraft.conf, the block of pg_hba.conf, and the secrets and the certificate in
// DIR.pgraft.
// It lacks the program's record of the set-up, so "reinit" and "undo" need a cluster of
// ManagedCluster.InitAsync. So do servers with addresses of their own: the certificate is for the
// loopback address.
//
// Threading: made by whoever needs it first; used by any number at once. Failure: as the command
// that fails.
namespace PgRaft.Harness;

internal static class ProgramLayout
{
    // Takes from the data directory $0 what made it the primary of a cluster, and has it include
    // the settings of a test where all managed test servers have them.
    private const string Forget =
        """
        cd "$0"
        : >postgresql.auto.conf
        rm -rf pg_replslot/*
        find . -maxdepth 1 -name 'pgraft*' ! -name pgraft.conf -delete
        sed -i "s,^include_if_exists '../test.conf',include 'test.conf'," postgresql.conf
        for segment in pg_wal/0*; do fallocate --dig-holes "$segment"; done
        """;

    // Copies the certificates and secrets of the member's directory $0 to the new one $1.
    private const string CopySecrets =
        """
        mkdir -p -m 700 "$1"
        cd "$0"
        cp -p secret pgpass *.crt *.key "$1"
        """;

    private static readonly Lazy<Task<TestServer>> Usual = new(MakeModelAsync);
    private static readonly Lazy<Task<TestServer>> Small = new(MakeModelAsync);

    // Each is made from the template of the test that needs it first.
    private static Lazy<Task<TestServer>> Model => DataTemplate.HasSmallSegments() ? Small : Usual;

    /// <summary>Makes a server with the data that "pgraft init" leaves; it is not started.
    /// </summary>
    public static async Task<TestServer> CreateFirstAsync(ServerPlace? place)
    {
        var model = await Model.Value;
        var server = await TestServer.CreateEmptyAsync(1, place: place);
        await Command.RunAsync(
            "cp", "-a", "--reflink=auto", model.DataDirectory, server.DataDirectory);
        return server;
    }

    /// <summary>Gives that server, or a copy of it, its own DIR.pgraft and pgraft.conf.</summary>
    public static async Task InstallAsync(TestServer server)
    {
        var model = await Model.Value;
        await Command.RunPostgresAsync(
            "/bin/sh", "-e", "-c", CopySecrets, model.MemberDirectory, server.MemberDirectory);
        server.DirectoryBeside = Path.Combine(server.MemberDirectory, "raft");
        foreach (string name in model.MemberSettings)
        {
            server.MemberSettings.Add(name);

            // Its node id and its ports are its own.
            server.Settings.TryAdd(
                name,
                model.Settings[name].Replace(
                    model.MemberDirectory, server.MemberDirectory, StringComparison.Ordinal));
        }

        // Management begins when all are members.
        server.Settings.Remove("pgraft.manage_replication");
    }

    private static async Task<TestServer> MakeModelAsync()
    {
        var model = await TestServer.CreateAsync(1);
        await ProgramSetup.InitAsync(model, configure: null, walDisk: null);
        await model.StopAsync();
        await Command.RunPostgresAsync("/bin/sh", "-e", "-c", Forget, model.DataDirectory);
        return model;
    }
}

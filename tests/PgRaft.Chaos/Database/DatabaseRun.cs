// Chaos for a database that pgraft keeps available, set up by the program: clients insert, move
// money and read all the time, and faults are injected one after another. After each stretch
// everything is healed; then there must be a primary that takes writes, every server must follow
// it, and nothing that was acknowledged may be missing on any, except what async may lose. At the
// end the archive must have all of it, too.
//
// Threading: one run a process. Failure: what is wrong is printed, with the servers' logs below the
// output directory; the first violation ends the run.
using System.Globalization;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class DatabaseRun(
    ChaosOptions options, ManagedCluster cluster, DatabaseFaults faults, WalArchive archive,
    ChaosPoolers poolers, Action<string> show)
{
    private const int FaultsInStretch = 6;
    private const int MostShown = 10;
    private static readonly TimeSpan PauseToExplain = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan HealLimit = TimeSpan.FromSeconds(180);
    private readonly List<string> _violations = [];
    private int _acknowledged;
    private int _lost;
    private int _reads;
    private int _freshReads;
    private int _currentReads;
    private bool _isHealed = true;
    private long _maxLagBytes;
    private IReadOnlyList<Loss> _losses = [];
    private TimeSpan _longestPause;

    private bool IsAsync => options.Database == "async";

    private IEnumerable<TestServer> AllServers => cluster.Servers.Servers.Concat(faults.Replicas);

    /// <returns>0 when all is well, 1 when a promise was broken.</returns>
    public static async Task<int> RunAsync(ChaosOptions options, Action<string> show)
    {
        using var hosts = await DatabaseHosts.CreateAsync(options, show);
        await using var archive = await WalArchive.CreateAsync(options.HasBackups);
        await using var cluster = await ManagedCluster.InitAsync(
            options.Nodes - (options.HasWitness ? 1 : 0),
            server => Configure(server, hosts, archive, options),
            placeOf: hosts.PlaceOf, walDiskOf: hosts.WalDiskOf, hasDefaults: true);
        using var witness = !options.HasWitness ? null : new WitnessNode(
            await TestRun.NewDirectoryAsync("witness"), hosts.PlaceOf(options.Nodes));
        await cluster.PauseFailoverAsync("'10 min'");
        await (witness?.JoinAsync(cluster.Program!) ?? Task.CompletedTask);
        await using var replicas = new TestCluster();
        foreach (int id in Enumerable.Range(options.Nodes + 1, options.Replicas))
        {
            await ReadReplica.JoinAsync(
                replicas, cluster, id, server => Configure(server, hosts, archive, options),
                hosts.PlaceOf(id));
        }

        await using var poolers = await ChaosPoolers.JoinAsync(cluster, options.Poolers);
        await cluster.PauseFailoverAsync("NULL");
        await Poll.UntilAsync("the mode is set", () => cluster.Servers[1].ScalarAsync<bool>(
            $"SELECT pgraft_configure_failover('{options.Database}')"));

        // The run has copied the first data directory, and moved WAL, without a flush.
        await Task.WhenAll(cluster.Servers.Servers.Select(s => hosts.FlushAsync(s.NodeId)));
        var faults = new DatabaseFaults(cluster, hosts, archive, options)
        {
            Witness = witness,
            Replicas = replicas.Servers,
            Poolers = poolers.All,
        };
        var run = new DatabaseRun(options, cluster, faults, archive, poolers, show);
        await run.RunAsync();
        run.JudgeControls(hosts.Powered);
        return run.Report();
    }

    // Recycled WAL takes little of a disk that is to run full.
    private static void Configure(
        TestServer server, DatabaseHosts hosts, WalArchive archive, ChaosOptions options)
    {
        if (options.HasConsumers)
        {
            server.Settings["wal_level"] = "logical";
        }

        // Every second replica is in the zone of a member, which feeds it while it is a standby.
        if (options.Replicas > 0)
        {
            int id = server.NodeId;
            server.Settings["pgraft.zone"] = id > options.Nodes && id % 2 == 0 ? "z2" : $"z{id}";
        }

        if (server.NodeId == 1)
        {
            WalArchive.MakeSegmentsSmallAsync(server).GetAwaiter().GetResult();
        }

        archive.Serve(server);
        server.Settings["max_wal_size"] = "96MB";
        server.Settings["fsync"] = "on";
        server.BinDirectory = hosts.PreloadOf(server.NodeId)?.BinDirectory ?? server.BinDirectory;
    }

    private async Task RunAsync()
    {
        var end = DateTime.UtcNow.AddSeconds(options.Seconds);
        await using var load = await InsertLoad.StartAsync(cluster, clients: 6, poolers.All);
        var first = await cluster.SettledAsync(HealLimit);
        await InsertLoad.HaveRowsOfAsync(AllServers, first);
        _maxLagBytes = await first.ScalarAsync<long>("SELECT max_lag_bytes FROM pgraft.failover");
        await using var restore = await RestoreCheck.BeginAsync(archive, first);
        await using var consumers =
            options.HasConsumers ? await Consumers.StartAsync(cluster, first) : null;
        archive.BeginOutages(options.Seed);
        await AllStretchesAsync(
            load, await first.ScalarAsync<long>("SELECT count(*) FROM accounts"), end);
        await load.StopAsync();
        if (_isHealed)
        {
            await (consumers is null ? Task.CompletedTask : CheckConsumersAsync(consumers));
            await CheckArchiveAsync(restore, load);
        }

        if (_violations.Count > 0 || _longestPause > PauseToExplain)
        {
            // Other runs may have the same output directory.
            string evidence = Path.Combine(
                options.Output, $"{options.Database}-{options.Nodes}-{options.Seed}");
            cluster.SaveLogs(evidence);
            foreach (var replica in faults.Replicas)
            {
                File.Copy(
                    replica.LogFile, Path.Combine(evidence, $"replica{replica.NodeId}.log"), true);
            }

            foreach (var pooler in poolers.All)
            {
                File.Copy(pooler.LogFile, Path.Combine(evidence, $"pooler{pooler.Port}.log"), true);
            }

            restore.SaveEvidence(evidence);
            if (consumers is not null)
            {
                File.Copy(
                    consumers.Subscriber.LogFile, Path.Combine(evidence, "subscriber.log"), true);
            }

            if (faults.Witness is { } witness)
            {
                File.Copy(witness.LogFile, Path.Combine(evidence, "witness.log"), overwrite: true);
            }

            show($"evidence: {evidence}");
        }
    }

    private async Task AllStretchesAsync(InsertLoad load, long accounts, DateTime end)
    {
        await using var readers = new AccountReaders(AllServers, accounts);
        await using var fresh = new FreshReaders(AllServers, options.StaleReads);
        await using var current = new CurrentReaders(AllServers, options.StaleReads);
        poolers.BeginReading();
        int stretch = 1;
        do
        {
            long began = System.Diagnostics.Stopwatch.GetTimestamp();
            await InjectAndCheckAsync(load, stretch++, end);
            var pause = load.LongestPauseSince(began);
            _longestPause = pause > _longestPause ? pause : _longestPause;
            _acknowledged = load.Acknowledged;
            _reads = readers.Reads;
            _violations.AddRange(
                readers.Violations.Where(v => !faults.Explains(v)).Take(MostShown));
            _violations.AddRange(fresh.Reads.Judge(load.Inserts, IsAsync).Take(MostShown));
            _violations.AddRange(current.Reads.Judge(load.Inserts, IsAsync).Take(MostShown));
            _violations.AddRange(poolers.Reads.Judge(load.Inserts, IsAsync).Take(MostShown));
            (_freshReads, _currentReads) = (fresh.Reads.Judged, current.Reads.Judged);
        }
        while (DateTime.UtcNow < end && _violations.Count == 0);
    }

    // That the primary has every acknowledged row was checked after each stretch.
    private async Task CheckConsumersAsync(Consumers consumers)
    {
        try
        {
            var primary = await cluster.SettledAsync(HealLimit);
            int rows = await consumers.HaveRowsOfAsync(primary, HealLimit);
            show($"the subscriber and the stream have the primary's {rows} rows, and no others");
        }
        catch (TimeoutException e)
        {
            _violations.Add(e.Message);
        }
    }

    private async Task CheckArchiveAsync(RestoreCheck restore, InsertLoad load)
    {
        try
        {
            if (await restore.JudgeAsync(cluster, load, options.ArchiveHole) is { } violation)
            {
                _violations.Add(violation);
                return;
            }

            show($"{restore.Source} restore all rows");
        }
        catch (TimeoutException e)
        {
            _violations.Add($"not well after everything was healed: {e.Message}");
        }
    }

    private async Task InjectAndCheckAsync(InsertLoad load, int stretch, DateTime end)
    {
        try
        {
            for (int i = 0; i == 0 || (i < FaultsInStretch && DateTime.UtcNow < end); i++)
            {
                // The next planned change would resume a pooler that this one has left paused.
                if (DatabaseFaults.PausesPoolers(await faults.InjectAsync(show))
                    && options.Poolers > 0)
                {
                    await cluster.SettledAsync(HealLimit);
                    await poolers.AllServeAsync();
                }
            }

            var (primary, lost) = await Poll.UntilAsync(
                "all servers have the rows of one primary", () => CompareAsync(load), _ => true,
                HealLimit);
            await poolers.AllServeAsync();
            JudgeLoss(load, primary, lost);
            _violations.AddRange(load.StaleReads
                .Where(r => !IsAsync || r.Reader.Turn == r.Missed.Turn).Take(MostShown)
                .Select(r => $"the transaction of {r.Reader} did not see {r.Missed}"));
            _violations.AddRange(load.Overlaps().Select(o => $"two servers acknowledged: {o}"));
            _violations.AddRange(load.Errors.Distinct().Where(e => !faults.Explains(e))
                .Select(e => $"a client was told: {e}"));
            show(string.Create(
                CultureInfo.InvariantCulture,
                $"stretch {stretch}: node {primary.NodeId} is the primary, "
                    + $"{load.Acknowledged} inserts acknowledged"));
        }
        catch (Exception e) when (e is TimeoutException or InvalidOperationException
            or Npgsql.NpgsqlException)
        {
            _isHealed = false;
            _violations.Add($"not well after everything was healed: {e.Message}");
        }
    }

    // The last fault may still change the primary, and one that was replaced lacks rows rightly.
    private async Task<(TestServer Primary, IReadOnlyList<Insert> Lost)> CompareAsync(
        InsertLoad load)
    {
        var primary = await cluster.SettledAsync();
        await load.GoesOnAsync();
        const string Write = "INSERT INTO probe VALUES (1)";
        await using var session = await primary.OpenAsync();
        await session.ExecuteAsync(Write);
        var lost = await load.LostOnAsync(primary);

        // Throws unless it was the primary all the time: no session outlives its epoch.
        await session.ExecuteAsync(Write);
        await InsertLoad.HaveRowsOfAsync(AllServers, primary);
        foreach (var server in AllServers)
        {
            if (await InsertLoad.TotalOnAsync(server) is var total and not 0)
            {
                _violations.Add($"the accounts of node {server.NodeId} have {total} together");
            }
        }

        if (options.HasConsumers && !IsAsync && await primary.ScalarAsync<bool>(
            "SELECT count(database) < 2 FROM pg_replication_slots"))
        {
            _violations.Add($"node {primary.NodeId} lacks the slot of a consumer");
        }

        return (primary, lost);
    }

    private void JudgeLoss(InsertLoad load, TestServer primary, IReadOnlyList<Insert> lost)
    {
        _lost = lost.Count;
        if (IsAsync)
        {
            _losses = Loss.Of(lost, load.Inserts);
            _violations.AddRange(_losses.Select(l => l.Violation(_maxLagBytes)).OfType<string>());
        }
        else if (_lost > 0)
        {
            _violations.Add($"node {primary.NodeId} lacks {_lost} acknowledged rows");
            _violations.AddRange(lost.Take(MostShown).Select(row => row.ToString()));
        }
    }

    // The kernel may write a file at any time, so a few can survive.
    private void JudgeControls(IReadOnlyList<PoweredHost> hosts)
    {
        int written = hosts.Sum(host => host.Controls);
        int lost = hosts.Sum(host => host.LostControls);
        if (written > 0)
        {
            show($"unflushed files that power failures have lost: {lost} of {written}");
        }

        if (lost * 4 < written * 3)
        {
            _violations.Add("the power failures prove nothing: too many unflushed files survived");
        }
    }

    private int Report()
    {
        show($"database: {options.Database}, {cluster.Servers.Servers.Count} servers"
            + $"{(options.HasWitness ? " and a witness" : "")}, {options.Replicas} read replicas, "
            + $"seed {options.Seed}, {options.Seconds} s");
        show($"inserts acknowledged: {_acknowledged}, of them lost: {_lost}");
        if (_losses.Count > 0)
        {
            show($"failovers that lost rows: {_losses.Count}, each at most "
                + $"{_losses.Max(l => l.Time).TotalSeconds:F2} s and {_losses.Max(l => l.Bytes)} "
                + $"bytes of WAL; max_lag is {_maxLagBytes}");
        }

        show($"sums of the accounts read: {_reads}");
        show($"reads where a server called itself read-write: {_freshReads}");
        show($"current reads: {_currentReads}");
        if (options.Poolers > 0)
        {
            show($"reads through {options.Poolers} poolers: {poolers.Reads.Judged}; "
                + $"times that none was left paused: {poolers.Checks}");
        }

        show($"files in the archive: {archive.Names.Length}, {archive.Bytes >> 20} MB; refused as "
            + $"different: {archive.Refusals.Length}");
        Array.ForEach(archive.Refusals, show);
        show($"faults: {faults.Counts}");
        show($"longest time without an acknowledged insert: {_longestPause.TotalSeconds:F2} s");
        show($"violations: {_violations.Count}");
        foreach (string violation in _violations)
        {
            show($"  {violation}");
        }

        return _violations.Count == 0 ? 0 : 1;
    }
}

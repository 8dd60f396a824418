// The one server that a rewind or a copy comes from. It is queried through psql, because psql
// connects exactly as pg_rewind and pg_basebackup do, and a request to stop can end it.
// Threading: one thread. Failure: whatever the runner throws.
using System.Globalization;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal sealed class Source(IToolRunner runner, ConnectionString login, string connInfo)
{
    /// <summary>The connection string, without secrets.</summary>
    public string ConnInfo => connInfo;

    public Identity Identity { get; private set; } = Identity.Unknown;

    /// <summary>The timelines before the source's present one.</summary>
    public Fork[] History { get; private set; } = [];

    /// <summary>Runs a program that has <see cref="ConnInfo"/> among its arguments.</summary>
    public string Run(Tool tool) => runner.Run(login.WithSecrets(tool));

    /// <summary>Returns the fields of all rows in one array.</summary>
    public string[] Query(string query) => Ask("dbname=postgres", query);

    /// <summary>Reads up to a megabyte of a file. The result is empty if that is missing.</summary>
    public byte[] ReadFile(string path) => Convert.FromHexString(string.Concat(Query(
        "SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file("
        + $"'{path}'::text, 0::bigint, 1048576::bigint, true), 'hex'::text)")));

    /// <summary>Returns the entries of the source's pg_wal.</summary>
    public string[] ListWal() => Query("SELECT pg_catalog.pg_ls_dir('pg_wal'::text, true, false)");

    public ControlFile? ReadControl(string directory) => ControlFile.Read(runner, directory);

    public void Identify()
    {
        const string AsStandby = "replication=true";
        string[] fields = Ask(AsStandby, "IDENTIFY_SYSTEM");
        uint timeline = (uint)NumberIn(fields, 1);
        History = timeline <= 1
            ? []
            : Wal.ParseHistory(Ask(AsStandby, $"TIMELINE_HISTORY {timeline}").LastOrDefault());
        Identity = Identity.Of(NumberIn(fields, 0), timeline, History);
    }

    /// <summary>Reads the epoch from pgraft.role. A copy of the primary has a role that names
    /// another node, and so gets no epoch.</summary>
    public void AskEpoch()
    {
        string[] fields = Query(
            "SELECT setting FROM pg_catalog.pg_settings "
            + "WHERE name IN ('pgraft.node_id', 'pgraft.role') ORDER BY name");
        if (fields is [_, var text] && text.Split(':') is [_, _, ..] role
            && NumberIn(role, 1) == NumberIn(fields, 0))
        {
            Identity = Identity with { Epoch = NumberIn(role, 0) };
        }
    }

    /// <summary>Whether the source can keep files out of pg_rewind's list, which release 1.2
    /// cannot. The query also tests the right to read part of a file, whose lack pg_rewind would
    /// notice only at its end.</summary>
    public bool AskFiltersListing() => Query(
        "SELECT pg_catalog.current_setting('pgraft.rewind_listing', true) IS NOT NULL, "
        + "pg_catalog.length(pg_catalog.pg_read_binary_file('PG_VERSION', 0, 1, true))")
        is ["t", _];

    /// <summary>Whether fewer standbys are connected than the source's commits wait for.</summary>
    public bool AskLacksStandbys()
    {
        // The setting is empty, or as in "ANY 1 (pgraft_2_7,pgraft_3_7)".
        string[] words = string.Concat(Query("SHOW synchronous_standby_names"))
            .Split([' ', '(', ',', ')'], StringSplitOptions.RemoveEmptyEntries);
        string[] connected = Query("SELECT application_name FROM pg_catalog.pg_stat_replication");
        return (ulong)words.Skip(2).Intersect(connected).Count() < NumberIn(words, 1);
    }

    /// <summary>Returns the restarted_lsn of the source's member record.</summary>
    public ulong AskRestartedLsn() =>
        NumberIn(Query("SELECT pg_catalog.current_setting('pgraft.restarted_lsn', true)"), 0);

    /// <summary>Checks that the copied or rewound data comes from the server that was identified.
    /// Each program makes its own connection, and could have reached another server.</summary>
    public void RequireOwn(string directory)
    {
        if (Identity.OfData(ReadControl(directory), directory).DifferenceFrom(Identity) is { } how)
        {
            throw new OtherDataException(directory, how);
        }
    }

    private static ulong NumberIn(string[] fields, int index) => ulong.TryParse(
        fields.ElementAtOrDefault(index), CultureInfo.InvariantCulture, out ulong number)
        ? number
        : 0;

    private string[] Ask(string kind, string command) => RawText.Words(Run(new(
        "psql", "--no-psqlrc", "--no-password", "--no-align", "--tuples-only",
        "--set=ON_ERROR_STOP=1", "--field-separator-zero", "--record-separator-zero",
        $"--dbname={connInfo} {kind}", $"--command={command}")
    {
        HasAnswer = true,
    }));
}

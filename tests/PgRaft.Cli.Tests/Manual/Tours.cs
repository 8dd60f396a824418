// Which pages of the manual are followed on one cluster, and what happens to its hosts between
// the blocks. A tour begins with a database on host 1, and with the page that makes it a cluster.
// Each further page finds that cluster healthy, with the primary on host 1.
//
// Threading: immutable. Failure: none.
namespace PgRaft.Cli.Tests.Manual;

internal static class Tours
{
    private const string Begin = "start/three-hosts.md";

    // A machine that runs several clusters would replace a primary that a page counts on.
    private const string Patience = "pgraft config set failover_after=10s";
    private const string Healthy = "pgraft status";
    private const string Crash = "pg_ctl stop -m immediate";
    private const string Lose = $"""{Crash}; rm -r "$PGDATA" "$PGDATA.pgraft" """;
    private const string Start = "pg_ctl start";
    private const string Token = "pgraft token";
    private const string Join = "pgraft join 10.0.1.11 --token TOKEN";
    private const string Orders = "psql shop -c 'CREATE TABLE orders AS SELECT 1 AS id'";
    private const string Restore = "recover/restore.md";
    private const string Moment = "recover/point-in-time.md";
    private const string Snapshots = "recover/snapshots.md";
    private const string SecondSite = "recover/second-site.md";

    // A backup's end is known to the second, and a restore must go to a later time.
    private const string NoteTheTime = """
        psql -Atc "SELECT now() FROM pgraft.backup_plan WHERE now() > restorable_from" \
            | grep . >/mnt/earlier
        """;

    private const string Archive = """
        psql -c 'SELECT pg_switch_wal()'
        ! ls "$PGDATA"/pg_wal/archive_status/*.ready
        """;

    private const string TakeSnapshot = """
        pg_ctl stop; tar -cf snapshot.tar data data.pgraft; pg_ctl start
        """;

    private const string PutBack = $"{Lose}; tar -xpf snapshot.tar";

    // The primary notes once a second how far standbys have confirmed its commits. The note is
    // missing at first, and "bash -e" continues after an error in arithmetic.
    private const string CrashOnceNoted = $"""
        noted=$(awk 'NR == 2 && $0 = $3' "$PGDATA.pgraft/raft/wal_mark")
        [ $((16#0$noted)) -gt "$(cat before)" ]
        {Crash}
        """;

    private const string Standby = """
        pg_basebackup -R -c fast -D "$PGDATA" -d 'host=10.0.1.11 user=feed password=shop'
        pg_ctl start
        """;

    public static Dictionary<string, string[]> Pages { get; } = new()
    {
        ["every day"] =
        [
            Begin, "operate/status.md", "start/connect.md", "operate/login-rules.md",
            "plan/security.md", "features/current-reads.md", "reference/sql.md",
        ],
        ["switchover"] = [Begin, "operate/switchover.md"],
        ["changes"] =
        [
            Begin, "operate/cluster-settings.md", "operate/upgrades.md", "features/slots.md",
            "plan/zones.md", "operate/monitoring.md", "operate/drills.md",
        ],
        ["hosts"] = [Begin, "plan/replicas.md", "operate/pooler.md", "operate/members.md"],
        ["losses"] = [Begin, "plan/witness.md", "recover/one-server.md", "start/installation.md"],
        ["change of site"] = [Begin, "operate/switch-site.md"],
        ["adoption"] = ["start/adopt.md"],
        ["backups"] = [Begin, "recover/backups.md", "operate/rotate.md"],
        ["staging"] = [Begin, "recover/staging.md"],
        ["restore"] = [Begin, Restore],
        ["moment"] = [Begin, Moment],
        ["second site"] = [Begin, Snapshots, SecondSite],
    };

    /// <summary>Commands that the reader does not type. Each runs before the first block that
    /// follows the line of its page.</summary>
    public static (string Page, string Line, int Host, string Commands)[] Situations { get; } =
    [
        (Begin, "## 3. Add the other two hosts", 1, Patience),
        ("features/slots.md", "## Set up a subscriber", 1,
            "psql shop -c 'CREATE TABLE orders (id int); CREATE PUBLICATION shop FOR ALL TABLES' "
                + "-c 'GRANT SELECT ON orders TO feed'"),
        ("features/slots.md", "## Set up a subscriber", 5, """
            initdb -N -A trust -E UTF8 --locale=C
            PGPASSWORD=shop pg_ctl start -o '-k @pgraft'
            psql -c 'CREATE TABLE orders (id int)'
            """),
        ("operate/switchover.md", "### Stop or reboot the primary", 2, Healthy),
        ("operate/switchover.md", "## Pause automatic failover", 1, Healthy),
        ("operate/switchover.md", "## Force a failover", 1, Healthy),
        ("operate/switchover.md", "## Change the failover rules", 1, Healthy),
        ("operate/drills.md", "## Crash the primary", 3, """
            echo 'pgraft.failover_priority = 0' >>"$PGDATA/pgraft.conf"
            pg_ctl reload
            pgraft config set failover_after=1.5s
            psql -Atc 'SELECT sync FROM pgraft.cluster WHERE node_id = 3' | grep -x async
            """),
        .. At(
            "operate/switch-site.md", "## Go to the second site", (1, Token),
            (4, $"{Join} --replica --zone B"), (5, $"{Join} --replica --zone B")),
        ("operate/members.md", "## Add a member", 4, """rm -r "$PGDATA"*"""),
        ("recover/one-server.md", "## Replace a host", 3, Lose),
        ("start/adopt.md", "## Adopt the servers", 2, Standby),
        ("start/adopt.md", "## Adopt the servers", 3, Standby),
        ("start/adopt.md", "The database is `degraded` until the last host is done. Then check the "
            + "result:", 3, "pgraft adopt 10.0.1.11 --token TOKEN"),
        ("recover/backups.md", "## See whether backups work", 1, "pgraft backup"),
        .. At("recover/backups.md", "## Test a restore every month", (1, Orders), (1, Archive)),
        .. At(
            "operate/rotate.md", "## If the cluster has a witness", (1, Healthy),
            (3, """pgraft remove --here; rm -r "$PGDATA"*"""), (1, Token), (3, $"{Join} --witness"),
            (1, Healthy)),
        .. At(
            Restore, "## Read old rows", (1, "pgraft backup setup --repo /mnt/backups/shop"),
            (1, Orders), (1, NoteTheTime), (1, "psql shop -c 'DROP TABLE orders'"), (1, Archive)),
        (Restore, "## Go back in time", 2, "pg_ctl stop -D /var/lib/postgresql/copy"),
        .. At(
            Restore, "## The majority is lost", (3, $"{Join} --replace"), (1, Healthy),
            (1, "psql shop -c 'INSERT INTO orders VALUES (2)'"),
            (3, "psql shop -Atc 'TABLE orders' | grep -x 2"), (2, Crash), (1, Crash)),
        .. At(Restore, "## Old members come back", (3, Token), (1, Start), (2, Start)),
        .. At(
            Restore, "## Everything is lost", (3, "pgraft backup"),
            (3, "psql shop -c 'INSERT INTO orders VALUES (3)'"), (3, Archive), (2, Lose), (1, Lose),
            (3, Lose)),
        .. At(
            Snapshots, "## Commits were lost", (2, TakeSnapshot), (1, Healthy), (3, TakeSnapshot),
            (1, Healthy), (1, Orders),
            (1, "psql -Atc \"SELECT pg_current_wal_lsn() - '0/0'\" >before"),
            (1, "psql shop -c 'INSERT INTO orders VALUES (2)'"), (1, CrashOnceNoted), (2, PutBack),
            (3, PutBack), (2, Start), (3, Start), (2, "pgraft status | grep 'takes writes'"),
            (1, Start)),
        ("recover/staging.md", "## Begin it", 1, "pgraft backup setup --repo /mnt/backups/shop"),
        .. At(
            Moment, "## See which times can be restored",
            (1, "pgraft backup setup --repo /mnt/backups/shop"), (1, Orders), (1, NoteTheTime),
            (1, "pgraft restore --to \"$(cat /mnt/earlier)\""), (1, "pgraft backup")),
        (SecondSite, "## Set it up", 1, Token),
        .. At(
            SecondSite, "## The first site is lost", (5, $"{Join} --replica --zone B"), (1, Orders),
            (4, "psql shop -c 'TABLE orders'"), (5, Crash), (2, Crash), (3, Crash), (1, Crash),
            (5, Start)),
        .. At(SecondSite, "## The first site comes back", (1, Start), (2, Start), (3, Start)),
    ];

    private static IEnumerable<(string, string, int, string)> At(
        string page, string line, params (int Host, string Commands)[] steps) =>
        steps.Select(step => (page, line, step.Host, step.Commands));
}

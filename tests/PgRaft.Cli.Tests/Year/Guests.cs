// The rounds of the random year in which a further host comes, sees a switchover, and leaves.
// Threading: one round at a time. Failure: an assertion with what a command has printed.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

internal sealed class Guests(Administrator person, Ledger ledger, Random random)
{
    /// <param name="primary">It gives the token.</param>
    /// <param name="guest">A new host.</param>
    /// <param name="kind">The option of "join" that says what the host becomes.</param>
    public async Task JoinAsync(Site primary, Site guest, string kind)
    {
        string[] join = guest.Join(await person.CompleteAsync(primary, ["token"]));

        // After the upgrade, a new host's unused database is of another version.
        join = kind switch
        {
            "--pooler" => join[..^2],
            "--replica" => [.. join, "--replace"],
            _ => join,
        };
        await CompleteAsync(guest, [.. join, kind]);
        await StayAndLeaveAsync(primary, guest, hasRows: kind == "--replica");
    }

    /// <summary>The guest is a standby that was made with pg_basebackup.</summary>
    public async Task AdoptAsync(Site primary, Site guest)
    {
        string rule = $"host replication {TestRun.SuperUser} 127.0.0.0/8 scram-sha-256";
        await person.CompleteAsync(primary, ["hba", "add", rule]);
        string[] join = guest.Join(await person.CompleteAsync(primary, ["token"]));
        await CopyByHandAsync(primary, guest, join[1]);
        await person.ControlAsync(guest, "start");
        await ledger.CheckAsync([guest]);
        await CompleteAsync(guest, ["adopt", .. join[1..^4], .. join[^2..]]);
        await person.CompleteAsync(primary, ["hba", "remove", rule]);
        await StayAndLeaveAsync(primary, guest, hasRows: true);
    }

    /// <summary>The guest is a pooler that "pgraft run" sets up, as in a container.</summary>
    public async Task RunAsync(Site primary, Site guest)
    {
        string[] join = guest.Join(await person.CompleteAsync(primary, ["token"]));
        string address = $"127.2.{guest.Port / 256}.{guest.Port % 256}";
        await using var container = new Daemon(
            guest,
            [
                "env", "-C", "/", guest.Variables[0], $"PGDATA={guest.Data}",
                "PGRAFT_RUN_AS=pooler", $"PGRAFT_MEMBERS={join[1]}", $"PGRAFT_TOKEN={join[3]}",
                $"PGRAFT_ADDRESS={address}", $"PGRAFT_PROBE_PORT={guest.Port}", Site.Program, "run",
            ]);
        string name = await Poll.UntilAsync(
            "the container's pooler serves",
            () => primary.SqlAsync(
                "SELECT name FROM pgraft.poolers "
                    + $"WHERE address = '{address}:6432' AND state = 'serving'"),
            found => found is not "", TimeSpan.FromMinutes(1));
        await person.CompleteAsync(primary, ["switchover"]);
        await container.KillAsync();
        ServerProcesses.KillBelow(guest.Root);
        await person.CompleteAsync(primary, ["remove", name]);
    }

    private static async Task CopyByHandAsync(Site primary, Site guest, string contact)
    {
        string space = await primary.SqlAsync(
            "SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'space'");
        var copied = await Command.TryRunPostgresAsync(
            NewMajor.ProgramsFor(primary.Data), "pg_basebackup", "-R", "-N", "-c", "fast", "-D",
            guest.Data, "-T", $"{space}={guest.Root}/space", "-U", TestRun.SuperUser, "-d",
            $"host={contact.Replace(":", " port=")} password='{Site.Password}'");
        Assert.True(copied.Status == 0, copied.Output);
        string limits = await primary.SqlAsync("""
            SELECT format('%s = %L', name, regexp_replace(setting, ', *pgraft|pgraft, *', ''))
            FROM pg_settings WHERE name IN ('max_connections', 'max_worker_processes',
                'max_wal_senders', 'wal_level', 'shared_preload_libraries')
            """);
        string altered = $"{guest.Data}/postgresql.auto.conf";
        File.WriteAllText(altered, $"{File.ReadLines(altered).Last()}\n");
        File.WriteAllText(
            $"{guest.Data}/postgresql.conf",
            $"{limits}\nport = {guest.Port}\nshared_buffers = 16MB\n"
                + $"unix_socket_directories = '{guest.Root}, @pgraft'\n");
        File.WriteAllText($"{guest.Data}/pg_hba.conf", "local all all scram-sha-256\n");
        File.WriteAllText($"{guest.Data}/pg_ident.conf", "");
        await Command.GiveToServerUserAsync(guest.Data);
    }

    private async Task StayAndLeaveAsync(Site primary, Site guest, bool hasRows)
    {
        string successor = await primary.SqlAsync(
            "SELECT min(node_id) FROM pgraft.cluster "
                + $"WHERE role = 'standby' AND address NOT LIKE '%:{guest.Port}'");
        string witness =
            await primary.SqlAsync("SELECT node_id FROM pgraft.cluster WHERE role = 'witness'");
        await person.CompleteAsync(primary, ["switchover", "--to", successor]);
        await ledger.AwaitCommitsAsync(1);
        await ledger.CheckAsync(hasRows ? [guest] : []);

        // A witness has no login with which it could remove itself.
        if (witness is not "")
        {
            await person.CompleteAsync(primary, ["remove", witness]);
        }

        await CompleteAsync(guest, ["remove", "--here"]);
    }

    private Task<JsonNode> CompleteAsync(Site site, string[] command) =>
        person.CompleteAsync(site, command, cuts: random.Next(4));
}

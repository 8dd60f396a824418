// Restores the running server's schemas into a trial server of the new version, as pg_upgrade will.
//
// "pg_upgrade --check" does not do that. So it passes a view of a column that the new version has
// dropped, and a new version whose minor release is too old for this server's catalogs.
// Threading: one thread. Failure: CommandException with what the new server has refused.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

/// <param name="side">The new version.</param>
/// <param name="trial">A data directory of it, which the caller removes.</param>
/// <param name="sockets">A directory that only the server's user may enter.</param>
/// <param name="superuser">The name of the superuser, which is the same on both servers.</param>
/// <param name="variables">The environment that pg_upgrade gets too.</param>
internal sealed class Rehearsal(
    Side side, string trial, string sockets, string superuser, string[] variables)
{
    private const string Port = "50434";

    private string Dump => $"{trial}/schema.dump";

    /// <summary>Leaves the trial server running.</summary>
    /// <param name="local">A session on the old server.</param>
    public void Run(Session local)
    {
        // With -b a server takes the ids that a dump names, and starts no background worker.
        string[] options =
        [
            "-b", "-F", "-p", Port, "-k", sockets, "-c", "listen_addresses=", "-c",
            "max_logical_replication_workers=0",
        ];
        var launch = new Launch(options, $"{trial}/log", [], null);
        new ServerControl(new(trial, trial), side.Installation, launch).Start();
        string[] from =
        [
            $"--host={local.Server.Host}", $"--port={local.Server.Port}", "--binary-upgrade",
            "--quote-all-identifiers", $"--file={Dump}",
        ];
        string[] to = [$"--host={sockets}", $"--port={Port}"];
        Call("postgres", "pg_dumpall", [.. from, "--roles-only"]);
        Call("postgres", "psql", [.. to, "--no-psqlrc", "--set=ON_ERROR_STOP=1", $"--file={Dump}"]);
        foreach (string name in local.Rows("SELECT datname FROM pg_database WHERE datallowconn")
            .Select(row => (string)row!["datname"]!).OrderBy(name => name != "template1"))
        {
            Call(name, "pg_dump", [.. from, "--schema-only", "--format=custom"]);
            string[] clean = name is "postgres" or "template1" ? ["--clean"] : [];
            Call(
                name, "pg_restore",
                [
                    .. to, .. clean, "--create", "--exit-on-error", "--no-tablespaces",
                    $"--dbname={(name == "template1" ? "postgres" : "template1")}", Dump,
                ]);
        }
    }

    // The database's name is passed in the environment, because as an argument it could be taken
    // for a connection string.
    private void Call(string database, string program, string[] arguments)
    {
        var result = Programs.TryRun(
            side.Installation.PathOf(program),
            [$"--username={superuser}", "--no-password", .. arguments],
            variables: [$"PGDATABASE={database}", .. variables]);
        if (result.Status != 0)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"PostgreSQL {side.Major} does not take the schema of the database \"{database}\"",
                "Change or drop the object that it names. If you did not create it, install the "
                    + $"newest minor release of {side.Major}.",
                string.Join('\n', result.Errors.Split('\n').Take(8)));
        }
    }
}

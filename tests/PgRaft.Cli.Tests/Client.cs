// An application with one driver. It has no retries and no timeouts but those of its string.
//
// Each order makes a new connection, and is answered with one line, which may begin with "error:".
//   node            the node id of the server that it has reached
//   copy            loads 20 MB into the table "loaded", and answers "copied"
//   write           commits write(DRIVER), 20 ms each, until that is false; answers how often
//   write-prepared  the same with a named prepared statement; JDBC and postgres.js go by the string
// Npgsql runs in this process. The others are the programs in drivers/, which read "ORDER STRING".
// Threading: one order at a time. Failure: a driver that is missing fails the test.
using System.Diagnostics;
using Npgsql;

namespace PgRaft.Cli.Tests;

internal sealed class Client(string driver, string[] onHost) : IAsyncDisposable
{
    public const string User = "app";
    public const string Password = "secret";
    public const int RowsOfCopy = 20_000;

    public static readonly string Debian13 = $"{TestRun.Top}/artifacts/tools/debian-13/bin";

    private static readonly string Sources = $"{TestRun.Top}/tests/PgRaft.Cli.Tests/drivers";

    private readonly Process? _process = driver == "npgsql" ? null : Start(driver, onHost);

    public string Driver => driver;

    public async Task<string> AskAsync(string order, string connection)
    {
        if (_process is null)
        {
            return await AskNpgsqlAsync(order, connection);
        }

        await _process.StandardInput.WriteLineAsync($"{order} {connection}");
        return await _process.StandardOutput.ReadLineAsync()
            ?? $"error: it has ended: {await _process.StandardError.ReadToEndAsync()}";
    }

    public async ValueTask DisposeAsync()
    {
        if (_process is not null)
        {
            _process.Kill();
            await _process.WaitForExitAsync();
            _process.Dispose();
        }
    }

    private static Process Start(string driver, string[] onHost)
    {
        string[] command = driver switch
        {
            "jdbc" =>
            [
                "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp",
                "/usr/share/java/postgresql.jar", $"{Sources}/Client.java",
            ],
            "postgres.js" or "node-postgres" => ["node", $"{Sources}/client.js", driver],
            "pgx" => [$"{Debian13}/pgx-client"],
            "asyncpg" => [$"{Debian13}/python3", $"{Sources}/client.py", driver],
            _ => ["/usr/bin/python3", $"{Sources}/client.py", driver],
        };
        Assert.True(
            !Path.IsPathRooted(command[0]) || File.Exists(command[0]),
            $"{command[0]} is missing: run build/test-tools.sh long");
        return Process.Start(new ProcessStartInfo("env", [.. onHost, .. command])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            Environment =
            {
                ["PGUSER"] = User,
                ["PGPASSWORD"] = Password,
                ["NODE_PATH"] = $"{TestRun.Top}/artifacts/tools/node/node_modules",
            },
        })!;
    }

    private static async Task<string> AskNpgsqlAsync(string order, string connection)
    {
        try
        {
            await using var db =
                new NpgsqlConnection($"{connection};Username={User};Password={Password}");
            await db.OpenAsync();
            return order switch
            {
                "node" => await db.ScalarAsync<string>("SELECT current_setting('pgraft.node_id')"),
                "copy" => await CopyAsync(db),
                _ => await WriteAsync(db, order == "write-prepared"),
            };
        }
        catch (NpgsqlException e)
        {
            return $"error: {e.Message}";
        }
    }

    private static async Task<string> CopyAsync(NpgsqlConnection db)
    {
        string text = new('x', 1000);
        await using var rows = await db.BeginTextImportAsync("COPY loaded FROM STDIN");
        for (int n = 0; n < RowsOfCopy; n++)
        {
            await rows.WriteAsync($"{n}\t{text}\n");
        }

        return "copied";
    }

    private static async Task<string> WriteAsync(NpgsqlConnection db, bool isPrepared)
    {
        await using var write = new NpgsqlCommand("SELECT write($1)", db);
        write.Parameters.AddWithValue("npgsql");
        if (isPrepared)
        {
            await write.PrepareAsync();
        }

        int count = 0;
        for (bool goesOn = true; goesOn; count++)
        {
            await using var transaction = await db.BeginTransactionAsync();
            goesOn = (bool)(await write.ExecuteScalarAsync())!;
            await Task.Delay(20); // The application works within its transaction.
            await transaction.CommitAsync();
        }

        return $"{count}";
    }
}

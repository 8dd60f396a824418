// The administrator's settings that are in force, and how they are merged with pgraft's.
//
// Why it is hard: a reload stops at a wrong line, and leaves all later settings at PgBouncer's
// defaults. So a second PgBouncer, which takes no clients, tries a changed local.ini first.
// Threading: one thread. Failure: CommandException at the start; later the former settings stay.
using System.Diagnostics;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Services;

internal sealed class OwnSettings(string program, string home)
{
    public const string TrialFile = "trial.ini";
    public const string TrialSocket = ".s.PGSQL.1";
    public const string Tracking = "track_extra_parameters";

    private const string Ignoring = "ignore_startup_parameters";
    private const int TrialLimitMs = 10_000;

    // The cluster tells clients the port, and pgraft finds PgBouncer's console by both.
    private static readonly string[] Fixed = ["listen_port", "unix_socket_dir"];

    private bool _isTold;

    public LocalIni Ini { get; private set; } = new(home);

    /// <summary>Why the present local.ini is not in force; null if it is.</summary>
    public string? Problem { get; private set; }

    public static void Merge(LocalIni ini, Dictionary<string, string> settings)
    {
        // PgBouncer ignores the file with any other type, and so admits whom the file rejects.
        settings["auth_type"] = ini.HasRules ? "hba" : "scram-sha-256";
        foreach (var (name, value) in ini.Settings.ExceptBy(Fixed, setting => setting.Key))
        {
            settings[name] = name is Ignoring or Tracking && settings.TryGetValue(name, out var own)
                ? string.Join(',', own.Split(',').Union(ini.ListOf(name)))
                : value;
        }
    }

    /// <summary>Reads local.ini again, and takes it if PgBouncer does.</summary>
    /// <param name="textOf">Gives a configuration that ends in the section [pgbouncer].</param>
    public void Renew(Func<LocalIni, string> textOf)
    {
        try
        {
            var next = new LocalIni(home);
            if (!next.Lines.SequenceEqual(Ini.Lines))
            {
                Try(next, textOf(next));
            }

            (Ini, Problem, _isTold) = (next, null, false);
        }
        catch (Exception e) when (
            e is CommandException or IOException or UnauthorizedAccessException)
        {
            Problem = e.Message;
            PoolerLog.Warn($"{PgBouncerFiles.Local} is refused, so the former settings stay, and "
                + $"the next start may fail: {Problem}");
        }
    }

    /// <summary>Logs once what SHOW CONFIG has for each of the administrator's settings.</summary>
    public void TellWhatIsInForce(PgBouncer process)
    {
        if (_isTold)
        {
            return;
        }

        _isTold = true;
        var shown = process.Show("CONFIG").ToDictionary(row => row["key"]);
        foreach (string name in Ini.Settings.Keys.Where(shown.ContainsKey))
        {
            // The options for LDAP may hold a password.
            string value = name == "auth_ldap_options" ? "..." : shown[name]["value"];
            PoolerLog.Tell($"{PgBouncerFiles.Local}: PgBouncer has {name} = {value}" + (
                Fixed.Contains(name) ? ", which only pgraft sets"
                : shown[name]["changeable"] == "no" ? ", which only a restart changes"
                : ""));
        }

        foreach (string danger in DangersOf(shown["auth_type"]["value"]))
        {
            PoolerLog.Warn($"{PgBouncerFiles.Local}: {danger}");
        }
    }

    private IEnumerable<string> DangersOf(string authType) =>
    [
        .. Ini.ListOf(Ignoring).Where(name => name != "extra_float_digits").Select(
            name => $"a client's start-up parameter {name} may be dropped without an error"),
        .. Ini.Databases.Where(entry => entry.Value.ContainsKey("host")).Select(
            entry => $"the database {entry.Key} has a host, so it does not follow the primary"),
        .. Ini.ListOf("auth_hba_file").Where(_ => authType != "hba").Select(
            file => $"the rules in {file} have no effect with auth_type = {authType}"),
        .. Ini.Others.Where(line => line.Contains("pool_mode", StringComparison.Ordinal)).Take(1)
            .Select(_ => "a user's pool_mode overrides that of every name, but the servers guard "
                + "dumps and current reads by the name's mode. Set it under [databases] instead"),
    ];

    private void Try(LocalIni ini, string text)
    {
        // PgBouncer starts without these files, and then admits nobody.
        foreach (string file in ini.ListOf("auth_hba_file").Concat(ini.ListOf("auth_file")))
        {
            File.OpenHandle(Path.Combine(home, file)).Dispose();
        }

        string socket = $"{home}/{TrialSocket}";
        Files.Delete(socket);
        Files.WritePrivate(
            $"{home}/{TrialFile}", $"{text}listen_addr =\nlisten_port = 1\npidfile =\n");
        using var trial = Programs.Start(new ProcessStartInfo(program, [TrialFile])
        {
            WorkingDirectory = home,
            RedirectStandardError = true,
        });
        var log = trial.StandardError.ReadToEndAsync();
        long giveUpMs = Environment.TickCount64 + TrialLimitMs;
        bool hasStarted = false;
        while (!hasStarted && !trial.WaitForExit(5) && Environment.TickCount64 < giveUpMs)
        {
            hasStarted = Files.Exists(socket);
        }

        trial.Kill();
        trial.WaitForExit();
        Files.Delete(socket);
        Files.Delete($"{home}/{TrialFile}");
        if (!hasStarted)
        {
            throw new CommandException(
                ExitCode.Failed,
                $"PgBouncer does not start with it: {log.Result.Trim().ReplaceLineEndings("; ")}");
        }
    }
}

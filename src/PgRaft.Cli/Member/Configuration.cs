// What the program owns of a server's configuration: pgraft.conf, the lines that include it, and a
// marked block of pg_hba.conf.
//
// Tools such as Ansible replace postgresql.conf by a template. So pgraft.conf is included twice
// where that is possible: last in postgresql.conf, and by a file in its include_dir.
// Threading: one thread. Failure: CommandException; each step can be repeated.
using PgRaft.Cli.Host;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Member;

internal sealed class Configuration(LocalServer server, Installation installation, Launch launch)
{
    public const string FileName = "pgraft.conf";

    // The files of an include_dir are read in the order of their names.
    private const string SecondIncludeName = "zz-pgraft.conf";

    private const string Header =
        "# Written by pgraft init or join. These values override those of postgresql.conf:\n"
        + "# change them here.\n";

    public string OwnFile => $"{Path.GetDirectoryName(MainFile)}/{FileName}";

    public bool IsInstalled => Files.Read(OwnFile).Length > 0
        && (ConfigText.HasInclude(Files.Read(MainFile)) || File.Exists(SecondInclude?.Path));

    /// <summary>The path and the line of the file in the include_dir that includes pgraft.conf. It
    /// is null unless that directory is beside postgresql.conf, because one elsewhere may be shared
    /// with another server.</summary>
    public (string Path, string Line)? SecondInclude =>
        Path.GetDirectoryName(MainFile) is { } home
        && ConfigText.IncludedDirectory(Files.Read(MainFile)) is { } name
        && Path.GetFullPath(Path.Combine(home, name)).TrimEnd('/') is var directory
        && Path.GetDirectoryName(directory) == home && Libc.MayWrite(directory)
            ? ($"{directory}/{SecondIncludeName}", $"include_if_exists '../{FileName}'")
            : null;

    /// <summary>The saved copy of pgraft.conf, for a reinit of a server that has lost its data
    /// directory.</summary>
    public string Saved => Files.TryRead($"{server.Home}/{FileName}") ?? "";

    /// <summary>Whether TLS is on for clients, with files that this host has.</summary>
    public bool HasTls => Current("ssl") == "on"
        && File.Exists(Path.Combine(server.Data, Current("ssl_cert_file")))
        && File.Exists(Path.Combine(server.Data, Current("ssl_key_file")));

    public string RulesFile => Current("hba_file");

    public string MainFile =>
        launch.Options.Select(option => option.Split('=', 2))
            .LastOrDefault(o => o is [var name, _] && name.Replace('-', '_').EndsWith(
                "config_file", StringComparison.Ordinal))?[1]
        ?? $"{server.Config}/postgresql.conf";

    public static string TextOf(OrderedDictionary<string, string> settings) =>
        Header + string.Concat(settings.Select(s => ConfigText.Line(s.Key, s.Value)));

    /// <summary>Returns the value that a setting will have at the next start.</summary>
    public string Current(string name) => installation.Setting(server, name, launch.Options);

    /// <summary>Works like Current, but returns null if PostgreSQL knows no such setting or refuses
    /// the options.</summary>
    public string? Find(string name, params string[] options) =>
        installation.TrySetting(server, name, options) is { Status: 0 } found ? found.Output : null;

    /// <summary>Returns the value as PostgreSQL would show it, or null if PostgreSQL refuses it
    /// here. Commands and the settings of extensions are not tried: they are plain text to it, and
    /// may contain secrets that ps must not show.</summary>
    public string? With(string name, string value) =>
        name.Contains('.') || name.EndsWith("_command", StringComparison.Ordinal)
            ? value
            : Find(name, "-c", $"{name}={value}");

    /// <summary>Writes pgraft.conf and the rules. The include lines come last, because they put it
    /// into effect.</summary>
    /// <param name="settings">The text of pgraft.conf.</param>
    /// <param name="rules">See <see cref="ConfigText.WithRules"/>.</param>
    /// <param name="output">Shows which files were written.</param>
    public void Install(string settings, string[] rules, Output output)
    {
        string rulesFile = RulesFile;
        Files.Edit(rulesFile, text => ConfigText.WithRules(text, rules));
        Files.Write($"{server.Home}/{FileName}", settings);

        // pgraft.conf gets the permissions of pg_hba.conf, because every user may read Debian's
        // postgresql.conf.
        Files.WriteLike(rulesFile, OwnFile, settings);
        new CopiedConfiguration(server, this).FillIfEmpty();
        Files.Edit(MainFile, ConfigText.WithInclude);
        if (SecondInclude is var (path, line))
        {
            Files.WriteLike(
                MainFile, path,
                $"# Keeps pgraft's settings if postgresql.conf is replaced.\n{line}\n");
        }

        output.Step("Settings", $"{OwnFile}, and a block in {rulesFile}");
    }

    public void RemoveSettings()
    {
        if (SecondInclude is var (path, _))
        {
            Files.Delete(path);
        }

        Files.Edit(MainFile, ConfigText.WithoutInclude);
        Files.Delete(OwnFile);
    }

    public void Remove()
    {
        RemoveSettings();
        Files.Edit(RulesFile, ConfigText.WithoutBlock);
        foreach (string file in (string[])[RulesFile, Current("ident_file")])
        {
            Files.Edit(file, text => new LoginFile(text, file).WithoutMarks());
        }

        new CopiedConfiguration(server, this).TakeBack();
    }
}

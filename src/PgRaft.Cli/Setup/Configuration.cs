// What the program owns of a server's configuration: pgraft.conf, the line that includes it, and a
// marked block of pg_hba.conf.
// Threading: one thread. Failure: CommandException; each step can be repeated.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Setup;

internal sealed class Configuration(LocalServer server, Installation installation, Launch launch)
{
    public const string FileName = "pgraft.conf";

    private const string Header =
        "# Written by pgraft init or join. These values override those of postgresql.conf:\n"
        + "# change them here.\n";

    public string OwnFile => $"{Path.GetDirectoryName(MainFile)}/{FileName}";

    public bool IsInstalled =>
        ConfigText.HasInclude(Files.Read(MainFile)) && Files.Read(OwnFile).Length > 0;

    /// <summary>For a reinit of a server that has lost its data directory.</summary>
    public string Saved => Files.Read($"{server.Home}/{FileName}");

    /// <summary>Whether TLS is on for clients, with files that this host has.</summary>
    public bool HasTls => Current("ssl") == "on"
        && File.Exists(Path.Combine(server.Data, Current("ssl_cert_file")))
        && File.Exists(Path.Combine(server.Data, Current("ssl_key_file")));

    private string RulesFile => Current("hba_file");

    private string MainFile =>
        launch.Options.Select(option => option.Split('=', 2))
            .LastOrDefault(o => o is [var name, _] && name.Replace('-', '_').EndsWith(
                "config_file", StringComparison.Ordinal))?[1]
        ?? $"{server.Config}/postgresql.conf";

    public static string TextOf(OrderedDictionary<string, string> settings) =>
        Header + string.Concat(settings.Select(s => ConfigText.Line(s.Key, s.Value)));

    /// <summary>As of the next start.</summary>
    public string Current(string name) => installation.Setting(server, name, launch.Options);

    /// <summary>The same; null = PostgreSQL knows no such setting, or refuses the options.
    /// </summary>
    public string? Find(string name, params string[] options) =>
        installation.TrySetting(server, name, options) is { Status: 0 } found ? found.Output : null;

    /// <summary>What a value comes to; null = PostgreSQL refuses it here. Commands and the settings
    /// of extensions are only text to it, and may have secrets that ps must not show.</summary>
    public string? With(string name, string value) =>
        name.Contains('.') || name.EndsWith("_command", StringComparison.Ordinal)
            ? value
            : Find(name, "-c", $"{name}={value}");

    /// <summary>The rules of pg_hba.conf that are not among these.</summary>
    public IEnumerable<string> RulesBeyond(string[] rules) =>
        ConfigText.RulesOf(Files.Read(RulesFile)).Except(rules);

    /// <summary>The line that makes it count comes last.</summary>
    /// <param name="settings">The text of pgraft.conf.</param>
    /// <param name="rules">What pg_hba.conf has to begin with.</param>
    /// <param name="output">Told of the files.</param>
    public void Install(string settings, string[] rules, Output output)
    {
        string rulesFile = RulesFile;
        Files.Edit(rulesFile, text =>
        {
            var missing = ConfigText.RulesBefore(text, rules).ToLookup(ConfigText.NeedsAnotherFile);
            foreach (string rule in missing[true])
            {
                output.Step("Warning", $"add this rule with its file to {rulesFile}: {rule}");
            }

            return ConfigText.WithBlock(text, missing[false]);
        });
        Files.Write($"{server.Home}/{FileName}", settings);

        // Every user may read Debian's postgresql.conf.
        Files.WriteLike(rulesFile, OwnFile, settings);
        Files.Edit(MainFile, ConfigText.WithInclude);
        output.Step("Settings", $"{OwnFile}, and a block in {rulesFile}");
    }

    public void RemoveSettings()
    {
        Files.Edit(MainFile, ConfigText.WithoutInclude);
        File.Delete(OwnFile);
    }

    public void Remove()
    {
        RemoveSettings();
        Files.Edit(RulesFile, ConfigText.WithoutBlock);
    }
}

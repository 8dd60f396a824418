// The preloaded libraries of a restored copy, with their settings. The user's event triggers, index
// methods and WAL records do not work without them. They are in the copy's postgresql.auto.conf.
//
// The backup names those of its own time. One may have been added before the target, so those of
// this host's member count too. One may also have been uninstalled since, so a library that this
// host lacks is left out.
// Threading: one thread. Failure: CommandException.
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal sealed class CopyLibraries(LocalServer copy, Installation installation, Output output)
{
    private string[] _loaded = [];

    /// <summary>The libraries that were left out.</summary>
    public List<string> Missing { get; } = [];

    /// <param name="member">This host's server of the same database, or null.</param>
    public void Write(LocalServer? member)
    {
        var all = new ClusterFiles(copy.Data).ReadSettings().ReadSharedSettings()
            .Concat(member is null ? [] : SettingsOf(member)).ToArray();

        // The newest list comes first, because some libraries insist on their place in it.
        _loaded =
        [
            .. all.Where(s => s.Key == Libraries.Setting).Reverse()
                .SelectMany(s => Libraries.OfUser(s.Value)).Except(Missing),
        ];
        Save(string.Concat(
            all.Where(s => IsOfLibrary(s.Key)).Select(s => ConfigText.Line(s.Key, s.Value))));
    }

    /// <summary>After a start has failed: leaves out the library that the log calls missing, and
    /// returns whether there is one.</summary>
    public bool LeaveOutMissing(string log)
    {
        if (Array.Find(_loaded, each => log.Contains(
            $"FATAL:  could not access file \"{each.Trim('"')}\"", StringComparison.Ordinal))
            is not { } name)
        {
            return false;
        }

        output.Step("Warning", $"this host lacks the library {name}, so the copy runs without it");
        Missing.Add(name);
        _loaded = [.. _loaded.Except(Missing)];
        Save(ConfigText.Filter(Files.TryRead(copy.AutoConf)!, IsOfLibrary));
        return true;
    }

    private static bool IsOfLibrary(string setting) =>
        setting is "dynamic_library_path" or "extension_control_path"
        || (setting.Contains('.') && !setting.StartsWith("pgraft.", StringComparison.Ordinal));

    private void Save(string settings) => Files.WritePrivate(
        copy.AutoConf, settings + ConfigText.Line(Libraries.Setting, string.Join(',', _loaded)));

    private List<KeyValuePair<string, string>> SettingsOf(LocalServer member)
    {
        List<KeyValuePair<string, string>> settings = [];
        try
        {
            using var session = Session.OpenLocal(member, Session.Patient);
            settings.AddRange(TokenLogin.Fetch(session).ReadSharedSettings());
        }
        catch (CommandException)
        {
            // The files of a server that cannot be asked still name its libraries.
        }

        if (installation.TrySetting(member, Libraries.Setting, Launch.Of(member).Options)
            is { Status: 0 } list)
        {
            settings.Add(new(Libraries.Setting, list.Output));
        }

        return settings;
    }
}

// Gives a joining server the member's settings and login rules, in the files in which the member
// has them. So the same later edit has the same effect on both.
//
// A copy of the database has these files only if they are in the data directory. Elsewhere, as on
// Debian, this host's own files are changed, after a copy is saved for "pgraft undo".
// Threading: one thread. Failure: CommandException; each step can be repeated.
using System.Text;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

internal sealed class CopiedConfiguration(LocalServer server, Configuration configuration)
{
    private string Before => $"{server.Home}/{MemberFiles.BeforeJoin}";

    private string Joined => $"{server.Home}/{MemberFiles.Joined}";

    private bool HasOwnFiles => server.Config != server.Data;

    private string IdentFile => configuration.Current("ident_file");

    // postgresql.conf comes last, because it says where the others are.
    private (string Name, string Path)[] Changed =>
    [
        ("pg_hba.conf", configuration.RulesFile), ("pg_ident.conf", IdentFile),
        ("postgresql.conf", configuration.MainFile),
    ];

    /// <summary>It must be called while pgraft.conf is not installed.</summary>
    /// <param name="enrollment">What the member has sent.</param>
    /// <param name="overrides">Gets the settings that belong in pgraft.conf.</param>
    /// <param name="output">Shows what differs from the member.</param>
    public void Take(
        Enrollment enrollment, OrderedDictionary<string, string> overrides, Output output)
    {
        if (HasOwnFiles)
        {
            KeepOwnFiles(output);
            RemoveOwnSettings(enrollment, output);
        }

        TakeSettings(enrollment, overrides, output);
        TakeLogins(enrollment, output);
        Copy(configuration.MainFile, Joined);
    }

    /// <summary>If the primary keeps postgresql.conf outside its data directory, a new copy has an
    /// empty one. It gets the content that the join has saved.</summary>
    public void FillIfEmpty() =>
        Files.Edit(configuration.MainFile, text => text is "" ? BytesOf(Joined) : text);

    /// <summary>Restores this host's files, but only if the join has not finished. Later the files
    /// may have newer changes.</summary>
    public void TakeBack()
    {
        if (Files.Exists(Before) && Files.Exists($"{server.Home}/{MemberFiles.Enrollment}"))
        {
            Array.ForEach(Changed, file => Copy($"{Before}/{file.Name}", file.Path));
        }
    }

    // Reads a file as Files.Edit does, with one character for each byte.
    private static string BytesOf(string path) =>
        Files.Exists(path) ? Encoding.Latin1.GetString(Files.ReadBytes(path)) : "";

    private static void Copy(string from, string to) => Files.Edit(to, _ => BytesOf(from));

    private static void Replace(string path, byte[] members, Output output) =>
        Files.Edit(path, own => Replacement(path, own, members, output));

    // Rules that name another file are commented out, unless this host has those rules already, and
    // so has the files.
    private static string Replacement(string path, string own, byte[] members, Output output)
    {
        string text = Encoding.Latin1.GetString(members);
        var (present, wanted) = (ConfigText.RulesOf(own), ConfigText.RulesOf(text));
        foreach (string rule in present.Except(wanted))
        {
            output.Step("Warning", $"{path} loses this line, which the member lacks: {rule}");
        }

        if (!wanted.Except(present).Any(ConfigText.NeedsAnotherFile))
        {
            return text;
        }

        foreach (string rule in wanted.Where(ConfigText.NeedsAnotherFile))
        {
            output.Step("Warning", $"copy this line's file, and uncomment it in {path}: {rule}");
        }

        return ConfigText.WithoutOtherFiles(text);
    }

    // The three copies appear in one rename, so that a repeated join never mistakes a changed file
    // for the original.
    private void KeepOwnFiles(Output output)
    {
        if (!Files.Exists(Before))
        {
            string unfinished = $"{Before}.new";
            Files.CreateDirectory(unfinished);
            Array.ForEach(Changed, file => Copy(file.Path, $"{unfinished}/{file.Name}"));
            Files.Rename(unfinished, Before);
        }

        output.Step("Old files", $"this host's configuration as it was: {Before}");
    }

    private void RemoveOwnSettings(Enrollment enrollment, Output output) =>
        Files.Edit(configuration.MainFile, text =>
        {
            string[] names =
            [
                .. ConfigText.NamesOf(text).Where(name => !Enrollment.IsOfOneHost(name)
                    && (!enrollment.Settings.ContainsKey(name) || enrollment.IsOverride(name))),
            ];
            if (names.Length > 0)
            {
                output.Step("Settings", $"set as on the member: {string.Join(", ", names)}");
            }

            return ConfigText.Filter(text, name => !names.Contains(name));
        });

    private void TakeSettings(
        Enrollment enrollment, OrderedDictionary<string, string> overrides, Output output)
    {
        foreach (var (name, value) in enrollment.ReadSharedSettings())
        {
            // Each question starts a process, so the second one is asked only if the two values are
            // spelled differently. The answers are read as UTF-8, and so is the value for them.
            string shown = Encoding.UTF8.GetString(RawText.Encode(value));
            string? present = configuration.Find(name);
            if ((present == shown ? present : configuration.With(name, shown)) is not { } taken)
            {
                output.Step("Warning", $"the cluster's value of {name} is not valid on this host");
            }
            else if (enrollment.IsOverride(name))
            {
                overrides[name] =
                    (taken == present ? HiddenValue(enrollment, name) : null) ?? value;
            }
            else if (taken != present)
            {
                WriteSetting(name, value, taken, output);
            }
        }
    }

    // The cluster's value must not get into pgraft.conf, where it would outlast "config unset". But
    // a copy from an old backup may lack it in postgresql.auto.conf, and needs it for its start.
    private string? HiddenValue(Enrollment enrollment, string name) =>
        enrollment.Hidden?.GetValueOrDefault(name) is { } own && Ascii.IsValid(own)
        && ConfigText.NamesOf(BytesOf(server.AutoConf)).Contains(name)
            ? own
            : null;

    private void WriteSetting(string name, string value, string taken, Output output)
    {
        string file = configuration.MainFile;
        string line = Files.AsBytes(ConfigText.Line(name, value));
        Files.Edit(file, text => ConfigText.WithSetting(text, name, line));
        if (ConfigText.IncludesFiles(BytesOf(file))
            && configuration.Find(name) != taken.TrimEnd('\n'))
        {
            output.Step("Warning", $"{file} now overrides {name} of a file that it includes");
            Files.Edit(
                file, text => ConfigText.Append(ConfigText.Filter(text, n => n != name), line));
        }
    }

    private void TakeLogins(Enrollment enrollment, Output output)
    {
        Replace(configuration.RulesFile, enrollment.Hba, output);
        if (enrollment.Ident is { } ident)
        {
            Replace(IdentFile, ident, output);
        }
        else if (ConfigText.RulesOf(BytesOf(IdentFile)) is []
            && enrollment.ReadRules().FirstOrDefault(r => r.Contains(" map=")) is { } rule)
        {
            output.Step(
                "Warning",
                $"copy the member's pg_ident.conf to {IdentFile}, and reload; until then this rule "
                    + $"admits no client: {rule}");
        }

        foreach (string name in (string[])["ssl_ca_file", "ssl_crl_file", "ssl_crl_dir"])
        {
            if (enrollment.Settings.GetValueOrDefault(name) is [_, ..]
                && configuration.Current(name) is "")
            {
                output.Step("Warning", $"the member has {name}: set it here too, with its file");
            }
        }
    }
}

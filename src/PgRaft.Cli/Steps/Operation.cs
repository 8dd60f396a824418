// An operation changes this host in steps, which Runner carries out or takes back. To add one,
// derive from Operation, and name it in OperationTable.
//
// The program can be killed at any moment. So a step's Run and Undo must each work from any state
// that an interrupted Run or Undo of that same step can leave.
// Threading: one thread. Failure: CommandException.
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Steps;

/// <param name="Name">The journal stores it as the stage, so a released name must never
/// change.</param>
/// <param name="Run">Makes the change.</param>
/// <param name="Undo">Takes it back. If it is null, the operation must finish once this step has
/// begun.</param>
internal sealed record Step(string Name, Action Run, Action? Undo = null)
{
    /// <summary>Throws if the step must not run now. It runs before the step counts as begun, and
    /// again each time that the step is continued.</summary>
    public Action? Check { get; init; }

    /// <summary>The server may be down after a failure, so the operation is undone at once.
    /// </summary>
    public bool UndoesOnFailure { get; init; }

    /// <summary>Its Undo refuses if the step has got far enough, so nothing advises it.</summary>
    public bool MayRefuseUndo { get; init; }

    /// <summary>In an operation without a journal: a failure of this step leaves it unfinished,
    /// and this says how to continue.</summary>
    public Func<string>? Advice { get; init; }

    /// <summary>The Undo of a step that leaves nothing, or only what an earlier step removes.
    /// </summary>
    public static void Nothing()
    {
    }
}

internal abstract class Operation(Journal journal, SetupOptions options, Output output)
{
    public Journal Journal => journal;

    public Output Output => output;

    /// <summary>The first step is named <see cref="Progress.Preparing"/>.</summary>
    public abstract IReadOnlyList<Step> Steps { get; }

    protected SetupOptions Options => options;

    protected LocalServer Server => journal.Server;

    protected Membership Membership => journal.Membership;

    protected Progress Progress => journal.Progress;

    protected Installation Installation => field ??= Installation.Find(Server, Membership.Major);

    /// <summary>Controls the server in the way in which it was started before the
    /// operation.</summary>
    protected ServerControl Control => new(Server, Installation, Membership.Launch);

    protected Configuration Configuration => new(Server, Installation, Membership.Launch);

    /// <summary>It is called when all steps are undone, and makes the server a non-member
    /// again.</summary>
    public virtual void Forget() => SetupLock.Clear(Server);

    /// <summary>Releases what the steps have shared, such as a session.</summary>
    public virtual void Close()
    {
    }

    /// <summary>Takes out of postgresql.auto.conf what would override pgraft.conf, which was made
    /// from those very values. ALTER SYSTEM drops comments, so the journal keeps the lines.
    /// </summary>
    protected void TakeOverAlteredSettings()
    {
        string file = Configuration.OwnFile;
        var own = ConfigText.Parse(Files.Read(file), file);
        Files.Edit(Server.AutoConf, text =>
        {
            if (ConfigText.Filter(text, own.ContainsKey) is [_, ..] lines)
            {
                Progress.Altered = lines;
                journal.Save();
                output.Step("Settings", $"values of ALTER SYSTEM have moved to {file}");
            }

            return ConfigText.Filter(text, name => !own.ContainsKey(name));
        });
    }

    protected void GiveBackAlteredSettings()
    {
        if (Progress.Altered is { } lines)
        {
            Files.Edit(Server.AutoConf, text => ConfigText.Append(text, ConfigText.Filter(
                lines, name => ConfigText.Filter(text, present => present == name) == "")));
        }
    }
}

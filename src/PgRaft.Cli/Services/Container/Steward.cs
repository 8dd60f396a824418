// Looks after what a container runs, in turns. Each turn begins with what the volume has, so it
// does not matter where an earlier one has failed or was killed.
// Threading: a thread of its own. Failure: it is logged, and a later turn tries again.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Services;

internal abstract class Steward(Supervisor supervisor, Volume volume, Wishes wishes)
{
    private static readonly TimeSpan Rest = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan LongestRest = TimeSpan.FromSeconds(15);

    private volatile Wishes _wishes = wishes;
    private string? _told;
    private string? _mistake;

    protected Supervisor Supervisor => supervisor;

    protected Variables Variables => supervisor.Variables;

    protected Service Service => supervisor.Service;

    protected Volume Volume => volume;

    protected LocalServer Server => volume.Server;

    protected Wishes Wishes => _wishes;

    protected IEnumerable<Endpoint> Contacts =>
        Wishes.Roster.Members.Concat(Wishes.Roster.Others.Select(Endpoint.Parse))
            .Where(server => server.Host != Variables.Address);

    public virtual void Run()
    {
        for (var rest = TimeSpan.Zero; ; Supervisor.Alarm.WaitOne(rest))
        {
            try
            {
                ReadWishes();
                Turn();
                rest = Rest;
            }
            catch (Exception e)
            {
                supervisor.Output.Error(CommandException.From(e));
                rest = TimeSpan.FromTicks(Math.Min((rest + Rest).Ticks, LongestRest.Ticks));
            }
        }
    }

    protected abstract void Turn();

    /// <summary>Logs a text, unless it was the last one.</summary>
    protected void Tell(string name, string? text)
    {
        if (text is not null && text != _told)
        {
            supervisor.Output.Step(name, text);
        }

        _told = text;
    }

    private void ReadWishes()
    {
        try
        {
            (_wishes, _mistake) = (Wishes.Read(Variables), null);
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            var failure = CommandException.From(e);
            if (failure.Message != _mistake)
            {
                supervisor.Output.Error(
                    failure.With(failure.Code, "The file's last valid contents stay in use."));
            }

            _mistake = failure.Message;
        }
    }
}

// Says how far a long transfer is, and how long the rest takes at the speed so far.
// Threading: one thread. Failure: none; while the speed is unknown, no time is named.
using System.Diagnostics;

namespace PgRaft.Cli.Base;

internal sealed class Estimate(Output output, string step)
{
    private static readonly TimeSpan LeastMeasured = TimeSpan.FromSeconds(3);

    // The clock runs from the start of the work. Parallel processes report their first files at
    // nearly the same time, so a speed that is measured from the first report is far too high.
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private (double Done, string Text) _last = (-1, "");

    public static double? SecondsLeft(double done, TimeSpan taken) =>
        done is > 0 and < 1 && taken >= LeastMeasured
            ? Math.Ceiling(taken.TotalSeconds * (1 - done) / done)
            : null;

    public static string TextOf(double done, double? secondsLeft) =>
        $"{(int)Math.Round(Math.Clamp(done, 0, 1) * 100, 6)} %" + secondsLeft switch
        {
            null => "",
            < 90 => $", about {secondsLeft:0} s left",
            < 7200 => $", about {secondsLeft / 60:0} min left",
            _ => $", about {secondsLeft / 3600:0} h left",
        };

    /// <summary>The text changes only with the part that is done, from 0 to 1, so that a wait does
    /// not take the passing of time for progress.</summary>
    public string TextOf(double done)
    {
        if (done != _last.Done)
        {
            _last = (done, TextOf(done, SecondsLeft(done, _clock.Elapsed)));
        }

        return _last.Text;
    }

    public void Show(double done)
    {
        if (_last.Text != TextOf(done))
        {
            output.Progress(step, _last.Text);
        }
    }
}

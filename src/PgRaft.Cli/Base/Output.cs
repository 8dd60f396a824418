// All that the program prints. A result goes to standard output, as text or as one line of JSON;
// progress and errors go to standard error. Control characters are removed, so text from a server
// cannot steer the terminal.
// Threading: one thread. Failure: none.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Base;

internal sealed class Output(bool isJson)
{
    private const string ClearLine = "\r\e[K";
    private const int ProgressLineMs = 10_000;

    private bool _dropsResults;
    private bool _hasOpenLine;
    private long _lastLineMs = Environment.TickCount64;

    /// <summary>How many characters fit a line of the result; a file or a pipe takes any number.
    /// </summary>
    public static int Width =>
        !Console.IsOutputRedirected && Console.WindowWidth is > 0 and var width
            ? width
            : int.MaxValue;

    public static string Printable(string text) =>
        string.Concat(text.Select(c => char.IsControl(c) && c != '\n' ? ' ' : c));

    /// <summary>An output for a command that runs as part of another. Only the outer command prints
    /// a result.</summary>
    public Output WithoutResults() => new(isJson) { _dropsResults = true };

    public void Result(JsonNode json, string text)
    {
        CloseLine();
        if (!_dropsResults)
        {
            Console.Out.WriteLine(isJson ? json.ToJsonString() : Printable(text));
        }
    }

    public void ClearScreen()
    {
        if (!isJson && !Console.IsOutputRedirected)
        {
            Console.Out.Write("\e[H\e[2J");
        }
    }

    public void Step(string name, string text) => Tell($"{name,-9} {text}");

    /// <summary>On a terminal each progress line replaces the last one. A log gets a line every ten
    /// seconds.</summary>
    public void Progress(string name, string text)
    {
        if (!Console.IsErrorRedirected)
        {
            Console.Error.Write(ClearLine + Printable($"{name,-9} {text}"));
            _hasOpenLine = true;
        }
        else if (Environment.TickCount64 - _lastLineMs >= ProgressLineMs)
        {
            Step(name, text);
        }
    }

    public void Error(CommandException error)
    {
        Tell($"pgraft: {error.Message}"
            + (error.Detail is null ? "" : $"\nDetail: {error.Detail}")
            + (error.Hint is null ? "" : $"\nHint: {error.Hint}"));
        if (isJson)
        {
            var json = new JsonObject
            {
                ["error"] = error.Message,
                ["detail"] = error.Detail,
                ["hint"] = error.Hint,
                ["sqlstate"] = error.SqlState,
                ["exit_code"] = (int)error.Code,
            };
            Result(json, "");
        }
    }

    /// <summary>Asks only on a terminal. A script is taken to mean what it has ordered.</summary>
    public void Confirm(string question, bool isConfirmed)
    {
        if (isConfirmed || isJson || Console.IsInputRedirected || Console.IsErrorRedirected)
        {
            return;
        }

        Console.Error.Write($"{Printable(question)} [y/N] ");
        if (Console.In.ReadLine()?.Trim().ToLowerInvariant() is not ("y" or "yes"))
        {
            throw new CommandException(ExitCode.Failed, "nothing was changed");
        }
    }

    private void Tell(string text)
    {
        CloseLine();
        _lastLineMs = Environment.TickCount64;
        Console.Error.WriteLine(Printable(text));
    }

    private void CloseLine()
    {
        if (_hasOpenLine)
        {
            Console.Error.Write(ClearLine);
            _hasOpenLine = false;
        }
    }
}

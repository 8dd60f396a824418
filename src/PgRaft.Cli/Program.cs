// The program pgraft: it sets servers up, and calls the extension's SQL functions, which make the
// decisions.
// Threading: one thread, because it changes its user (Host/Owner.cs). Failure: see ExitCode.
using System.CommandLine.Invocation;
using System.CommandLine.Parsing;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli;

internal static class Program
{
    private static int Main(string[] arguments)
    {
        if (arguments is [TaskSettings.Verb, ..])
        {
            return (int)ServerVerb.Run();
        }

        bool isJson = arguments.Contains("--json");
        var output = new Output(isJson) { Ask = Terminal.HasPerson(isJson) ? Terminal.Ask : null };
        output.Proceeding += Terminal.Outlive;
        try
        {
            IgnoreSystemAuthorities();

            // A word that begins with "@", such as cron's @daily, names no file of arguments.
            var parsed = new Verbs(output).CreateRoot().Parse(
                arguments is [] or ["help", ..] ? [.. arguments.Skip(1), "--help"] : arguments,
                new() { ResponseFileTokenReplacer = null });
            if (parsed.Action is ParseErrorAction)
            {
                var verb = parsed.RootCommandResult.Children.OfType<CommandResult>()
                    .FirstOrDefault()?.Command;
                throw new CommandException(
                    ExitCode.Usage, string.Join(' ', parsed.Errors.Select(e => e.Message)),
                    $"See \"pgraft {(verb is null ? "" : $"{verb.Name} ")}--help\".");
            }

            if (parsed.GetValue(Options.CheckOnly))
            {
                output.Rehearse();
            }

            return parsed.Invoke(new() { EnableDefaultExceptionHandler = false });
        }
        catch (RehearsalEndException)
        {
            return (int)ExitCode.Done;
        }
        catch (Exception e)
        {
            var failure = CommandException.From(e);
            output.Error(failure);
            return (int)failure.Code;
        }
    }

    // No connection relies on the system's authorities (Session.cs), and reading them takes 70 ms.
    // Child programs keep the original values: they get .NET's copy of the environment, which .NET
    // makes at the first SetEnvironmentVariable.
    private static void IgnoreSystemAuthorities()
    {
        foreach (string name in (string[])["SSL_CERT_FILE", "SSL_CERT_DIR"])
        {
            Environment.SetEnvironmentVariable(name, Environment.GetEnvironmentVariable(name));
            Libc.SetVariable(name, "/dev/null");
        }
    }
}
